package revision

import (
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/times"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/verdict"
)

// lastProgress returns when a workload's Pods last advanced: one became ready, or the oldest problem began. It returns
// now if nothing explains why the workload is not available: its controllers are still at work.
func lastProgress(r state.Reader, workload object.Object, now time.Time) time.Time {
	var lastReady, oldestProblem time.Time
	stalled := false
	for pod := range tables.PodsOf(r, workload) {
		switch {
		case !isAwaited(r, workload, pod):
		case podcontrol.Active(pod) && podstatus.PodReady(pod):
			lastReady = times.Later(lastReady, podstatus.PodCondition(pod, corev1.PodReady).LastTransitionTime.Time)
		case !stalled || waitingSince(r, pod, now).Before(oldestProblem):
			stalled, oldestProblem = true, waitingSince(r, pod, now)
		}
	}
	_, isDaemonSet := workload.(*appsv1.DaemonSet) // It names nodes that are down, but waits only briefly for them.
	rollout := object.KindOf(workload).Workload.Rollout(workload)
	if !stalled && (isDaemonSet || waitReason(&rollout) == "") {
		return now
	}
	return times.Later(lastReady, oldestProblem)
}

// isAwaited reports whether a workload's availability depends on one of its Pods. A DaemonSet keeps a failed Pod while
// it backs off, and the Pod of a node that is down for as long as the node exists.
func isAwaited(r state.Reader, workload object.Object, pod *corev1.Pod) bool {
	if _, ok := workload.(*appsv1.DaemonSet); !ok {
		return !podstatus.PodFinished(pod)
	}
	node, isBound := state.Get[*corev1.Node](r, state.Key{Name: pod.Spec.NodeName})
	return !isBound || object.NodeReady(node)
}

// waitingSince returns since when a Pod has not been ready, or when it should have stopped. A crash-looping Pod may be
// ready for a moment after each restart, which is no progress. The time that a Pod waits for a VolumeTask does not
// count.
func waitingSince(r state.Reader, pod *corev1.Pod, now time.Time) time.Time {
	start := times.Later(pod.CreationTimestamp.Time, scheduledAt(pod))
	switch {
	case pod.DeletionTimestamp != nil:
		return pod.DeletionTimestamp.Time
	case podcontrol.IsWaitingForVolume(pod) && !lacksSource(r, pod):
		return now
	case podproblem.DiagnosePod(pod).CrashLooping:
		return start
	}
	return times.Later(start, podstatus.PodCondition(pod, corev1.PodReady).LastTransitionTime.Time)
}

// withPodDeadline adds a deadline to the result of checkPod, which may be nil. No controller enforces one.
func withPodDeadline(r state.Reader, w *verdict.Fact, pod *corev1.Pod) *verdict.Fact {
	if w != nil {
		w.Object = pod
		w.Progress = func(now time.Time) time.Time { return waitingSince(r, pod, now) }
	}
	return w
}
