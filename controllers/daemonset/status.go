package daemonset

import (
	"cmp"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// maxNamesInMessage is the maximum number of nodes or failed Pods listed in a message.
const maxNamesInMessage = 3

// updateStatus writes the status that results from this transaction.
func (r *daemonSetSync) updateStatus() {
	reported := *r.set
	reported.Status = r.calculateStatus()
	progressing := r.progressingCondition(&reported)
	reported.Status.Conditions = []appsv1.DaemonSetCondition{progressing, r.revisionCondition()}
	if r.Awaited != "" && r.HeldReason == "" {
		reported.Status.Conditions = append(reported.Status.Conditions, appsv1.DaemonSetCondition{
			Type:               object.AwaitingImages,
			Status:             corev1.ConditionTrue,
			Reason:             r.AwaitedReason,
			Message:            r.Awaited,
			LastTransitionTime: progressing.LastTransitionTime,
		})
	}
	r.Tx.SetStatus(&reported)
}

// calculateStatus returns the status without its conditions. All numbers count nodes.
func (r *daemonSetSync) calculateStatus() appsv1.DaemonSetStatus {
	status := appsv1.DaemonSetStatus{
		ObservedGeneration:     r.set.Generation,
		CollisionCount:         r.history.Collisions,
		DesiredNumberScheduled: int32(len(r.eligible)) + r.recentlyNotReady,
		NumberMisscheduled:     r.misscheduled,
	}
	for i := range r.eligible {
		s := &r.eligible[i]
		pod := s.primaryPod()
		if pod == nil {
			continue
		}
		status.CurrentNumberScheduled++
		if pod == s.newest && r.HeldReason == "" {
			status.UpdatedNumberScheduled++
		}
		if podcontrol.Healthy(pod) {
			status.NumberReady++
		}
		if r.AvailableInStatus(pod) {
			status.NumberAvailable++
		}
	}
	status.NumberUnavailable = status.DesiredNumberScheduled - status.NumberAvailable
	return status
}

// progressingCondition returns the Progressing condition. after is the DaemonSet with its new counts.
func (r *daemonSetSync) progressingCondition(after *appsv1.DaemonSet) appsv1.DaemonSetCondition {
	oldStatus, newStatus := &r.set.Status, &after.Status
	before := object.DaemonSetCondition(r.set, object.DaemonSetProgressing)
	progress := podcontrol.Progress{Reason: before.Reason, Since: before.LastTransitionTime}
	progress, remaining := progress.After(podcontrol.Step{
		Held:    r.HeldReason != "",
		Waiting: podcontrol.AwaitsVolumeTask(r.Tx, after),
		Done:    object.KindOf(after).Workload.Rollout(after).Done,
		Changed: oldStatus.ObservedGeneration != newStatus.ObservedGeneration,
		Advanced: newStatus.UpdatedNumberScheduled > oldStatus.UpdatedNumberScheduled ||
			podcontrol.ReadinessAdvanced(oldStatus.NumberReady, newStatus.NumberReady, r.MinReadySeconds) ||
			newStatus.NumberAvailable > oldStatus.NumberAvailable,
	}, tables.DeadlineOf(r.Tx, r.set), r.Now)
	r.RequeueAfter(remaining)
	return appsv1.DaemonSetCondition{
		Type:               object.DaemonSetProgressing,
		Status:             progress.Status(),
		Reason:             progress.Reason,
		Message:            cmp.Or(r.HeldReason, r.WaitReason, r.notReadyMessage()),
		LastTransitionTime: progress.Since,
	}
}

// notReadyMessage names the nodes that are not Ready, or returns "" if there are none.
func (r *daemonSetSync) notReadyMessage() string {
	switch len(r.notReady) {
	case 0:
		return ""
	case 1:
		return "node " + r.notReady[0] + " is not Ready; it will be updated when it recovers"
	}
	nodes := display.FirstNames(r.notReady, maxNamesInMessage)
	return "nodes " + nodes + " are not Ready; they will be updated when they recover"
}

// revisionCondition returns the condition that names the newest ControllerRevision.
func (r *daemonSetSync) revisionCondition() appsv1.DaemonSetCondition {
	if c := object.DaemonSetCondition(r.set, object.DaemonSetRevision); c.Message == r.history.Newest {
		return c
	}
	return appsv1.DaemonSetCondition{
		Type:               object.DaemonSetRevision,
		Status:             corev1.ConditionTrue,
		Reason:             "Recorded",
		Message:            r.history.Newest,
		LastTransitionTime: metav1.NewTime(r.Now.Truncate(time.Second)),
	}
}

// emitEvents emits one Event each for the failed, the deleted and the created Pods of this transaction.
func (r *daemonSetSync) emitEvents() {
	events := event.For(r.Tx, r.set, "daemonset-controller", r.Now)
	if len(r.failed) > 0 {
		events.Warning("FailedDaemonPod", display.ListSome(r.failed, maxNamesInMessage, "; "))
	}
	podcontrol.ReportPods(events, r.Deleted, r.Created)
}
