package health

import (
	"cmp"
	"fmt"
	"time"

	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/times"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// fetchGrace is how long the repository may be unreadable before it counts. One poll may fail.
const fetchGrace = 30 * time.Second

// The parts of a Cluster.
const (
	partStartup    = "startup"
	partIdentity   = "identity"
	partRepository = "repository"
	partChecks     = "checks"
	partCA         = "CA"
	partForge      = "forge"
	partQuorum     = "quorum"
	partReports    = "node reports"
)

const (
	reasonNotInitialized       = "NotInitialized"
	reasonNodeRefused          = "NodeRefused"
	reasonRecovering           = "Recovering"
	ReasonRepositoryUnreadable = "RepositoryUnreadable"
	ReasonRepositoryNearlyFull = "RepositoryNearlyFull"
	reasonCommitRejected       = "CommitRejected"
	reasonProjectMissing       = "ProjectMissing"
	reasonCommitWaiting        = "CommitWaiting"
	reasonCommitHeld           = "CommitHeld"
	reasonCommitRolledBack     = "CommitRolledBack"
	reasonRollbackWithheld     = "RollbackWithheld"
	ReasonRefreshFailed        = "RefreshFailed"
)

func clusterPart(part string) Ref { return Ref{Kind: kindCluster, Part: part} }

// judgeStartup checks whether the cluster knows what to run. A new store has no Cluster.
func judgeStartup(in *inputs, subject Ref) verdict {
	const command = "mainstay status"
	switch cluster := tables.Cluster(in.view); {
	case cluster != nil && object.IsRecovering(cluster):
		// The condition's message may name objects.
		return newVerdict(subject, Progressing, reasonRecovering, "the cluster is being rebuilt", command)
	case cluster == nil || cluster.Status.Revision == "":
		return newVerdict(subject, Progressing, reasonNotInitialized, "no commit is active yet", command)
	}
	return verdict{}
}

// judgeRefusedNode checks for a node that cannot register. Its containers may run beside their replacements.
func judgeRefusedNode(in *inputs, subject Ref) verdict {
	cluster := tables.Cluster(in.view)
	if cluster == nil {
		return verdict{}
	}
	node := cluster.Status.RefusedNode
	if node == nil || !in.now.Before(node.At.Add(object.RefusedNodeTTL)) {
		return verdict{}
	}
	text := "node " + node.Name + " is refused: " + node.Explain(cluster)
	v := newVerdict(subject, Degraded, reasonNodeRefused, text, "mainstay describe cluster "+cluster.Name)
	v.recheckAt = node.At.Add(object.RefusedNodeTTL)
	return v
}

// eachRepository returns a check that reports the first repository with a problem: the cluster's, or a followed one.
func eachRepository(check func(in *inputs, subject Ref, submodule string) verdict) func(*inputs, Ref) verdict {
	return func(in *inputs, subject Ref) (v verdict) {
		var recheckAt time.Time
		for _, submodule := range tables.StatusOf(in.view, "").Submodules() {
			v = check(in, subject, submodule)
			recheckAt = times.Sooner(recheckAt, v.recheckAt)
			if v.State.IsFailing() {
				break
			}
		}
		v.recheckAt = recheckAt
		return v
	}
}

// ofSubmodule returns the words that follow a commit, a branch or a repository if it is not the cluster's own.
func ofSubmodule(submodule string) string {
	if submodule == "" {
		return ""
	}
	return " of " + submodule
}

func judgeRepository(in *inputs, subject Ref, submodule string) verdict {
	const command = "mainstay status"
	status := tables.StatusOf(in.view, submodule)
	if tables.IsMissing(in.view, submodule) {
		text := "project " + submodule + " is missing, so nothing deploys it, watches it or backs it up"
		text = withDetail(text, cmp.Or(status.Error, "its repository has had no usable commit"))
		return newVerdict(subject, Degraded, reasonProjectMissing, text, command)
	}
	if status.Error != "" && status.ErrorAt != nil {
		if deadline := status.ErrorAt.Add(fetchGrace); in.now.Before(deadline) {
			return verdict{recheckAt: deadline}
		}
		text := withDetail("the repository"+ofSubmodule(submodule)+" cannot be read", status.Error)
		v := newAdvisory(subject, ReasonRepositoryUnreadable, text, command)
		v.Since = status.ErrorAt.Time
		return v
	}
	if w := status.Waiting; w != nil {
		if deadline := w.Since.Add(fetchGrace); in.now.Before(deadline) {
			return verdict{recheckAt: deadline}
		}
		commit := display.ShortCommit(w.Commit) + ofSubmodule(submodule)
		text := withDetail("commit "+commit+" is waiting for "+display.OneLine(w.Host), w.Reason)
		v := newAdvisory(subject, reasonCommitWaiting, text, command)
		v.Since = w.Since.Time
		return v
	}
	if c := apimeta.FindStatusCondition(status.Conditions, object.RepositoryNearlyFull); c != nil {
		v := newAdvisory(subject, ReasonRepositoryNearlyFull, display.OneLine(c.Message), command)
		v.Since = c.LastTransitionTime.Time
		return v
	}
	return verdict{}
}

// judgeRevision checks whether the cluster has refused to run the head of its branch, or to roll it back. The details
// of a Revision need more permissions than its phase, so the text has none.
func judgeRevision(in *inputs, r *object.Revision) verdict {
	status := tables.StatusOf(in.view, r.Spec.Submodule)
	if status.Head != r.Spec.Commit {
		return verdict{}
	}
	var reason, outcome string
	switch {
	case r.Status.Phase == object.RevisionRejected:
		reason, outcome = reasonCommitRejected, "was rejected"
		if queued := status.QueuedCommit(r.Spec.Commit); queued != nil && queued.IsRed() {
			outcome += ", because of a check"
		}
	case r.Status.Phase == object.RevisionHeld:
		reason, outcome = reasonCommitHeld, "is held until a commit confirms it"
	case r.RepeatsFailure():
		reason, outcome = reasonCommitRolledBack, "was not deployed, because it keeps a change that was rolled back"
	case r.Status.RolledBack:
		reason, outcome = reasonCommitRolledBack, "has failed and was rolled back"
	case r.Status.Phase == object.RevisionFailed && r.Status.Withheld != "":
		const format = "has failed and is not rolled back, because %s; to roll back anyway, run `%s` and commit"
		reason, outcome = reasonRollbackWithheld, fmt.Sprintf(format, r.Status.Withheld, r.RevertCommand())
	default:
		return verdict{}
	}
	commit := display.ShortCommit(r.Spec.Commit) + ofSubmodule(r.Spec.Submodule)
	text := fmt.Sprintf("commit %s, the head of the branch, %s", commit, outcome)
	v := newAdvisory(RefOf(r), reason, text, "mainstay wait --commit "+display.ShortCommit(r.Spec.Commit))
	if r.Status.RolledBack && !r.RepeatsFailure() {
		v.Steps[0].Command = "mainstay logs --commit " + display.ShortCommit(r.Spec.Commit)
	}
	if r.Status.EndedAt != nil {
		v.Since = r.Status.EndedAt.Time
	}
	return v
}

// judgeExternalSecret checks the last refresh. Pods keep working if an earlier one has succeeded.
func judgeExternalSecret(in *inputs, e *esapi.ExternalSecret) verdict {
	symptom := ExternalSecretSymptom(e)
	if symptom == nil {
		return judgeRefresh(in, e)
	}
	v := symptom.verdict(RefOf(e), RefOf(e).String())
	v.Advisory = tables.SecretPending(in.view, state.Key{Namespace: e.Namespace, Name: e.TargetName()}) == ""
	return v
}

// ExternalSecretSymptom returns nil unless the last refresh has failed.
func ExternalSecretSymptom(e *esapi.ExternalSecret) *Symptom {
	if ready := e.Ready(); ready.Status == metav1.ConditionFalse {
		return degradedBy(&ready, ReasonRefreshFailed, "cannot be refreshed")
	}
	return nil
}
