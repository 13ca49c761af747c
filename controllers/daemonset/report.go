package daemonset

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state/event"
)

// namesShown is how many nodes or failed Pods a message names.
const namesShown = 3

// report writes the status that results from this transaction.
func (r *rollout) report() {
	reported := *r.set
	reported.Status = r.count()
	reported.Status.Conditions = []appsv1.DaemonSetCondition{r.progressing(&reported), r.updateRevision()}
	r.tx.SetStatus(&reported)
}

// count returns the status without its conditions. All numbers count nodes.
func (r *rollout) count() appsv1.DaemonSetStatus {
	status := appsv1.DaemonSetStatus{
		ObservedGeneration:     r.set.Generation,
		CollisionCount:         r.history.Collisions,
		DesiredNumberScheduled: int32(len(r.open)) + r.awaited,
		NumberMisscheduled:     r.misscheduled,
	}
	for i := range r.open {
		s := &r.open[i]
		pod := s.main()
		if pod == nil {
			continue
		}
		status.CurrentNumberScheduled++
		if pod == s.newest && r.held == "" {
			status.UpdatedNumberScheduled++
		}
		if podcontrol.Healthy(pod) {
			status.NumberReady++
		}
		if r.available(pod) {
			status.NumberAvailable++
		}
	}
	status.NumberUnavailable = status.DesiredNumberScheduled - status.NumberAvailable
	return status
}

// progressing returns the Progressing condition. after is the DaemonSet with its new counts.
func (r *rollout) progressing(after *appsv1.DaemonSet) appsv1.DaemonSetCondition {
	was, is := &r.set.Status, &after.Status
	before := object.DaemonSetCondition(r.set, object.DaemonSetProgressing)
	progress := podcontrol.Progress{Reason: before.Reason, Since: before.LastTransitionTime}
	progress, left := progress.After(podcontrol.Step{
		Held:    r.held != "",
		Done:    object.KindOf(after).Workload.Rollout(after).Done,
		Changed: was.ObservedGeneration != is.ObservedGeneration,
		Advanced: is.UpdatedNumberScheduled > was.UpdatedNumberScheduled ||
			is.NumberReady > was.NumberReady || is.NumberAvailable > was.NumberAvailable,
	}, r.now)
	r.requeueAfter(left)
	return appsv1.DaemonSetCondition{
		Type:               object.DaemonSetProgressing,
		Status:             progress.Status(),
		Reason:             progress.Reason,
		Message:            cmp.Or(r.held, r.waits, r.awayMessage(), r.sparedMessage()),
		LastTransitionTime: progress.Since,
	}
}

// awayMessage names the nodes that are not Ready, or returns "" if there are none.
func (r *rollout) awayMessage() string {
	switch len(r.away) {
	case 0:
		return ""
	case 1:
		return "node " + r.away[0] + " is not Ready, and catches up when it is back"
	}
	return "nodes " + firstOf(r.away, ", ") + " are not Ready, and catch up when they are back"
}

// sparedMessage names the nodes whose update is put off, or returns "" if there are none.
func (r *rollout) sparedMessage() string {
	if len(r.spared) == 0 {
		return ""
	}
	return "the update waits for disk or PID pressure to end on " + firstOf(r.spared, ", ")
}

// firstOf joins the first namesShown items, and counts the rest.
func firstOf(items []string, separator string) string {
	if more := len(items) - namesShown; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(items[:namesShown], separator), more)
	}
	return strings.Join(items, separator)
}

// updateRevision returns the condition that names the newest ControllerRevision.
func (r *rollout) updateRevision() appsv1.DaemonSetCondition {
	if c := object.DaemonSetCondition(r.set, object.DaemonSetRevision); c.Message == r.history.Newest {
		return c
	}
	return appsv1.DaemonSetCondition{
		Type:               object.DaemonSetRevision,
		Status:             corev1.ConditionTrue,
		Reason:             "Recorded",
		Message:            r.history.Newest,
		LastTransitionTime: metav1.NewTime(r.now.Truncate(time.Second)),
	}
}

// emit emits one Event each for the Pods that this transaction has found failed, stopped and started.
func (r *rollout) emit() {
	if len(r.failed) > 0 {
		r.event(corev1.EventTypeWarning, "FailedDaemonPod", firstOf(r.failed, "; "))
	}
	if len(r.stopped) > 0 {
		r.event(corev1.EventTypeNormal, "SuccessfulDelete", podcontrol.PodsMessage("Deleted", r.stopped))
	}
	if len(r.started) > 0 {
		r.event(corev1.EventTypeNormal, "SuccessfulCreate", podcontrol.PodsMessage("Created", r.started))
	}
}

func (r *rollout) event(kind, reason, message string) {
	event.Emit(r.tx, event.Event{
		About:   r.set,
		From:    "daemonset-controller",
		Type:    kind,
		Reason:  reason,
		Message: message,
	}, r.now)
}
