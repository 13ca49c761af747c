package revision

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/verdict"
)

// maxExaminedPods limits the work for a message that changes many times a second. While more Pods than that are
// starting, the stuck ones among them are found later.
const maxExaminedPods = 1000

// explainWorstPod names a Pod that keeps a workload from being available and says why, or returns "". It prefers a
// stuck Pod to one that is still starting. Only Pods of the newest template count, since the others are being replaced.
func explainWorstPod(r state.Reader, workload object.Object) string {
	var found *corev1.Pod
	examined := 0
	for pod, owner := range tables.PodsOf(r, workload) {
		if !blocksRollout(pod) || !isUpToDate(workload, owner, pod) {
			continue
		}
		examined++
		if examined > maxExaminedPods {
			break
		}
		switch {
		case stuckReason(pod) != "":
			return fmt.Sprintf("%s: %s", wording.Short(pod), notReadyReason(r, pod))
		case found == nil && notReadyReason(r, pod) != "":
			found = pod
		}
	}
	if found == nil {
		return ""
	}
	return fmt.Sprintf("%s: %s", wording.Short(found), notReadyReason(r, found))
}

// containerFailed reports whether a container's log may explain a failure.
func containerFailed(r state.Reader, failed verdict.Fact) bool {
	if result, ok := failed.Object.(*object.JobResult); ok {
		return !result.WasInterrupted()
	}
	if failed.Exit != nil || failed.Responses != nil {
		return true
	}
	return slices.ContainsFunc(unreadyPods(r, failed.Object), func(pod *corev1.Pod) bool {
		statuses := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
		return slices.ContainsFunc(statuses, func(c corev1.ContainerStatus) bool {
			return podproblem.IsCrashing(&c) || runningButNotReady(c)
		})
	})
}

// notReadyReason returns why a Pod is not ready: why it is stuck, or why its probe fails. It returns "" if the Pod
// simply has not started yet.
func notReadyReason(r state.Reader, pod *corev1.Pod) string {
	why := stuckReason(pod)
	switch {
	case slices.ContainsFunc(pod.Status.ContainerStatuses, runningButNotReady):
		return joinReason(cmp.Or(why, "running, not ready"), tables.LastProbeFailure(r, pod))
	case why != "" && tables.KilledByProbe(r, pod): // Otherwise the probe fails only because the container has exited.
		return joinReason(why, tables.LastProbeFailure(r, pod))
	}
	return why
}

// runningButNotReady reports whether a container is running but not ready.
func runningButNotReady(c corev1.ContainerStatus) bool { return c.State.Running != nil && !c.Ready }

// reasonUnhealthy is the reason of Events about failed probes.
const reasonUnhealthy = "Unhealthy"

// stuckReason returns why a Pod will not become ready by itself, or "" if it still might.
func stuckReason(pod *corev1.Pod) string {
	problem := podproblem.DiagnosePod(pod)
	why := problem.Summary()
	switch {
	case problem.Severity == podproblem.Unscheduled:
		return cmp.Or(why, "not scheduled")
	case problem.CrashLooping:
		return joinReason(wording.For(pod).Text(wording.CrashLoop), why)
	}
	return why
}

func joinReason(reason, message string) string {
	if reason == "" || message == "" {
		return reason + message
	}
	return reason + ": " + message
}

// explainLongStop names an old Pod that may take longer than usual to stop, or returns "".
func explainLongStop(r state.Reader, workload object.Object) string {
	const usual = corev1.DefaultTerminationGracePeriodSeconds * time.Second
	if object.KindOf(workload).Workload.Rollout(workload).Desired > maxExaminedPods {
		return ""
	}
	pod := podcontrol.DrainingPod(r, workload, activatedAt(r, workload.GetNamespace()))
	if pod == nil || object.Seconds(ptr.Deref(pod.DeletionGracePeriodSeconds, 0)) <= usual {
		return ""
	}
	grace := object.Seconds(ptr.Deref(pod.DeletionGracePeriodSeconds, 0))
	return fmt.Sprintf("%s is stopping, and may take up to %s", wording.Short(pod), duration.HumanDuration(grace))
}
