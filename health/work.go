package health

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/usage"
)

// Each Work has the subject under which its errors are reported, so that one outage is one finding.

// PollingRepository returns the Work of following the cluster's repository, or that of a submodule.
func PollingRepository(submodule string, interval time.Duration) Work {
	return clusterWork(partRepository, "polling the repository"+ofSubmodule(submodule), interval)
}

// PollingPullRequests returns the Work of finding the pull requests that need a plan.
func PollingPullRequests(submodule string, interval time.Duration) Work {
	return clusterWork(partForge, "polling the pull requests"+ofSubmodule(submodule), interval)
}

// PollingPreviews returns the Work of finding the previews to start and to remove.
func PollingPreviews(interval time.Duration) Work {
	return clusterWork(partForge, "updating the previews", interval)
}

// SendingCommits returns the Work of telling a listener of a repository's commits: the forge, or a webhook.
func SendingCommits(listener, submodule string, interval time.Duration) Work {
	if listener == partForge {
		return clusterWork(partForge, "setting the commit statuses"+ofSubmodule(submodule), interval)
	}
	return clusterWork(listener, "sending commits"+ofSubmodule(submodule)+" to "+listener, interval)
}

// Delivering returns the Work of sending whatever is due to a receiver of alerts, or to the heartbeat.
func Delivering(part string) Work {
	work := clusterWork(part, "delivery to the "+part, 0)
	work.command = "mainstay alerts"
	return work
}

func clusterWork(part, name string, interval time.Duration) Work {
	return Work{
		subject:  clusterPart(part),
		name:     name,
		command:  "mainstay status",
		interval: interval,
	}
}

// ListingMachines returns the Work of asking the provider for the machines of a node pool.
func ListingMachines(pool string, interval time.Duration) Work {
	return Work{
		subject:  Ref{Kind: kindNodePool, Name: pool},
		name:     "listing the machines of node pool " + pool,
		command:  "mainstay get nodepools,machines",
		interval: interval,
	}
}

// MeasuringVolume returns the Work of measuring a claim's volume. Some volumes cannot be measured at all.
func MeasuringVolume(claim *corev1.PersistentVolumeClaim) Work {
	subject := RefOf(claim)
	subject.Part = "free space of volume " + claim.Namespace + "/" + claim.Name
	return Work{
		subject:    subject,
		name:       "measuring the " + subject.Part,
		command:    describeCommand(subject),
		interval:   usage.ReportInterval,
		isOptional: true,
	}
}
