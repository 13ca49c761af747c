package deployment

import (
	"math"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// conditions holds a Deployment's conditions during one sync. The Progressing condition also tracks the progress
// deadline, which runs from its lastUpdateTime.
type conditions struct {
	spec     *appsv1.DeploymentSpec
	now      time.Time
	deadline time.Duration
	list     []appsv1.DeploymentCondition
}

type conditionType = appsv1.DeploymentConditionType

// get returns a pointer to the condition of the given type, or nil.
func (cs *conditions) get(kind conditionType) *appsv1.DeploymentCondition {
	i := slices.IndexFunc(cs.list, func(c appsv1.DeploymentCondition) bool { return c.Type == kind })
	if i < 0 {
		return nil
	}
	return &cs.list[i]
}

// set writes a condition unless it already has the same status and reason.
func (cs *conditions) set(kind conditionType, status corev1.ConditionStatus, reason, message string) {
	if before := cs.get(kind); before == nil || before.Status != status || before.Reason != reason {
		cs.overwrite(kind, status, reason, message)
	}
}

// overwrite writes a condition and its times.
func (cs *conditions) overwrite(kind conditionType, status corev1.ConditionStatus, reason, message string) {
	c := appsv1.DeploymentCondition{Type: kind, Status: status, Reason: reason, Message: message}
	c.LastUpdateTime = metav1.NewTime(cs.now)
	c.LastTransitionTime = metav1.NewTime(cs.now)
	if before := cs.get(kind); before != nil && before.Status == status {
		c.LastTransitionTime = before.LastTransitionTime
	}
	cs.remove(kind)
	cs.list = append(cs.list, c)
}

// remove removes a condition. AwaitingImages goes with the Progressing condition that it explains.
func (cs *conditions) remove(kind conditionType) {
	cs.list = slices.DeleteFunc(cs.list, func(c appsv1.DeploymentCondition) bool {
		return c.Type == kind || c.Type == object.AwaitingImages && kind == appsv1.DeploymentProgressing
	})
}

func (cs *conditions) setProgressing(status corev1.ConditionStatus, reason, message string) {
	cs.set(appsv1.DeploymentProgressing, status, reason, message)
}

// recordProgress records that the rollout has just advanced, which resets the progress deadline.
func (cs *conditions) recordProgress(reason, message string) {
	if cs.hasProgressDeadline() {
		cs.overwrite(appsv1.DeploymentProgressing, corev1.ConditionTrue, reason, message)
	}
}

func (cs *conditions) hasProgressDeadline() bool {
	return cs.spec.ProgressDeadlineSeconds != nil && *cs.spec.ProgressDeadlineSeconds != math.MaxInt32
}

func (cs *conditions) deadlineOf(c *appsv1.DeploymentCondition) time.Time {
	return c.LastUpdateTime.Add(cs.deadline)
}

// timedOut reports whether the deadline has passed since the Progressing condition was last updated.
func (cs *conditions) timedOut(c *appsv1.DeploymentCondition) bool {
	if c == nil || c.Reason == reasonAvailable {
		return false
	}
	return c.Reason == reasonTimedOut || !cs.now.Before(cs.deadlineOf(c))
}

// syncPaused suspends the progress deadline while the Deployment is paused.
func (cs *conditions) syncPaused() {
	c := cs.get(appsv1.DeploymentProgressing)
	paused := c != nil && c.Reason == reasonPaused
	switch {
	case !cs.hasProgressDeadline() || c != nil && c.Reason == reasonTimedOut:
	case cs.spec.Paused && !paused:
		cs.setProgressing(corev1.ConditionUnknown, reasonPaused, "Deployment is paused")
	case !cs.spec.Paused && paused:
		cs.setProgressing(corev1.ConditionUnknown, reasonResumed, "Deployment is resumed")
	}
}

// syncHeld suspends the progress deadline while the rollout is held back, and restarts it afterwards.
func (cs *conditions) syncHeld(heldReason string) {
	c := cs.get(appsv1.DeploymentProgressing)
	wasHeld := c != nil && c.Reason == object.ReasonHeld
	switch {
	case heldReason == "" && wasHeld:
		cs.remove(appsv1.DeploymentProgressing)
		cs.recordProgress(reasonUpdated, "Deployment is no longer held.")
	case heldReason != "" && (!wasHeld || c.Message != heldReason):
		cs.overwrite(appsv1.DeploymentProgressing, corev1.ConditionUnknown, object.ReasonHeld, heldReason)
	}
}
