package deployment

import (
	"fmt"
	"math"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/object"
)

// Reasons of the Progressing condition that the controller acts on. All other reasons are informational.
const (
	reasonAvailable = "NewReplicaSetAvailable"
	reasonUpdated   = "ReplicaSetUpdated"
	reasonTimedOut  = object.ReasonTimedOut
	reasonPaused    = "DeploymentPaused"
	reasonResumed   = "DeploymentResumed"
)

// report writes the Deployment's revision and status. It returns how long until the progress deadline.
func (r *rollout) report() time.Duration {
	r.writeRevision()
	r.sum()
	r.judgeAvailability()
	r.judgeProgress()
	reported := *r.d
	reported.Status = *r.status
	r.tx.SetStatus(&reported)
	return r.deadline()
}

// writeRevision copies the current ReplicaSet's revision to the Deployment.
func (r *rollout) writeRevision() {
	if r.current == nil || r.d.Annotations[revisionAnnotation] == r.current.Annotations[revisionAnnotation] {
		return
	}
	d := r.d.DeepCopy()
	if d.Annotations == nil {
		d.Annotations = map[string]string{}
	}
	d.Annotations[revisionAnnotation] = r.current.Annotations[revisionAnnotation]
	r.tx.Update(d)
}

// sum adds up the statuses of the ReplicaSets.
func (r *rollout) sum() {
	s := r.status
	s.ObservedGeneration = r.d.Generation
	s.Replicas = 0
	s.UpdatedReplicas = 0
	s.ReadyReplicas = 0
	s.AvailableReplicas = 0
	terminating, specified := int32(0), int32(0)
	for _, rs := range r.sets {
		s.Replicas += rs.Status.Replicas
		s.ReadyReplicas += rs.Status.ReadyReplicas
		s.AvailableReplicas += rs.Status.AvailableReplicas
		specified += replicas(rs)
		if rs.Status.TerminatingReplicas != nil {
			terminating += *rs.Status.TerminatingReplicas
		}
	}
	if r.current != nil {
		s.UpdatedReplicas = r.current.Status.Replicas
	}
	s.UnavailableReplicas = max(specified-s.AvailableReplicas, 0)
	s.TerminatingReplicas = &terminating
}

// judgeAvailability sets the condition Available.
func (r *rollout) judgeAvailability() {
	if r.status.AvailableReplicas >= r.wanted()-r.maxUnavailable() {
		r.set(appsv1.DeploymentCondition{
			Type:    appsv1.DeploymentAvailable,
			Status:  corev1.ConditionTrue,
			Reason:  "MinimumReplicasAvailable",
			Message: "Deployment has minimum availability.",
		})
		return
	}
	r.set(appsv1.DeploymentCondition{
		Type:    appsv1.DeploymentAvailable,
		Status:  corev1.ConditionFalse,
		Reason:  "MinimumReplicasUnavailable",
		Message: "Deployment does not have minimum availability.",
	})
}

// complete reports whether all wanted Pods have the current template and are available, and no others are left.
func (r *rollout) complete() bool {
	r.sum()
	s := r.status
	return s.UpdatedReplicas == r.wanted() && s.Replicas == r.wanted() && s.AvailableReplicas == r.wanted()
}

// judgeProgress sets the condition Progressing, which a Deployment without a progress deadline does not have.
func (r *rollout) judgeProgress() {
	if r.held != "" {
		return // noteHold has set it
	}
	if !r.hasDeadline() {
		r.remove(appsv1.DeploymentProgressing)
		return
	}
	r.restartProgress()
	before := r.lookUp(appsv1.DeploymentProgressing)
	if before != nil && before.Reason == reasonAvailable && r.status.Replicas == r.status.UpdatedReplicas {
		return
	}
	subject := fmt.Sprintf("Deployment %q", r.d.Name)
	if r.current != nil {
		subject = fmt.Sprintf("ReplicaSet %q", r.current.Name)
	}
	switch {
	case r.d.Spec.Paused:
	case r.complete():
		r.setProgressing(corev1.ConditionTrue, reasonAvailable, subject+" has successfully progressed.")
	case r.progressed():
		r.progress(reasonUpdated, subject+" is progressing.")
	case r.overdue(before):
		r.setProgressing(corev1.ConditionFalse, reasonTimedOut, subject+" has timed out progressing.")
	}
	r.explainWait()
}

// restartProgress restarts the progress deadline for a new rollout that does not create a ReplicaSet now, and so would
// inherit the previous rollout's condition. Either its ReplicaSet cannot be created yet, or it is still there because
// the previous rollout never got as far as creating its own.
func (r *rollout) restartProgress() {
	c := r.lookUp(appsv1.DeploymentProgressing)
	late := c != nil && c.Reason == reasonTimedOut
	waits := r.current == nil && (c == nil || c.Reason != reasonPaused)
	if r.d.Status.ObservedGeneration < r.d.Generation && (late || waits) {
		r.progress(reasonUpdated, fmt.Sprintf("Deployment %q is progressing.", r.d.Name))
	}
}

// explainWait puts the images that the rollout waits for into the message of the Progressing condition.
func (r *rollout) explainWait() {
	c := r.lookUp(appsv1.DeploymentProgressing)
	if c == nil || r.waits == "" {
		return
	}
	c.Message = object.AwaitImages(r.waits)
}

// progressed reports whether the rollout has advanced since the status was last written.
func (r *rollout) progressed() bool {
	now, before := r.status, r.d.Status
	return now.UpdatedReplicas > before.UpdatedReplicas ||
		now.Replicas-now.UpdatedReplicas < before.Replicas-before.UpdatedReplicas ||
		now.ReadyReplicas > before.ReadyReplicas ||
		now.AvailableReplicas > before.AvailableReplicas
}

// overdue reports whether the deadline has passed since the condition Progressing was last updated.
func (r *rollout) overdue(c *appsv1.DeploymentCondition) bool {
	if c == nil || c.Reason == reasonAvailable {
		return false
	}
	return c.Reason == reasonTimedOut || !r.now.Before(r.dueAt(c))
}

func (r *rollout) dueAt(c *appsv1.DeploymentCondition) time.Time {
	return c.LastUpdateTime.Add(time.Duration(*r.d.Spec.ProgressDeadlineSeconds) * time.Second)
}

// deadline returns how long until the rollout is overdue, or 0 if it cannot become overdue.
func (r *rollout) deadline() time.Duration {
	c := r.lookUp(appsv1.DeploymentProgressing)
	if c == nil || r.d.Spec.Paused || r.held != "" || c.Reason == reasonTimedOut || c.Reason == reasonAvailable {
		return 0
	}
	// Times are stored in whole seconds. A second too late is better than too early, which would need another try.
	return max(r.dueAt(c).Sub(r.now), 0) + time.Second
}

func (r *rollout) hasDeadline() bool {
	return r.d.Spec.ProgressDeadlineSeconds != nil && *r.d.Spec.ProgressDeadlineSeconds != math.MaxInt32
}

// notePause suspends the progress deadline while the Deployment is paused.
func (r *rollout) notePause() {
	c := r.lookUp(appsv1.DeploymentProgressing)
	paused := c != nil && c.Reason == reasonPaused
	switch {
	case !r.hasDeadline() || c != nil && c.Reason == reasonTimedOut:
	case r.d.Spec.Paused && !paused:
		r.setProgressing(corev1.ConditionUnknown, reasonPaused, "Deployment is paused")
	case !r.d.Spec.Paused && paused:
		r.setProgressing(corev1.ConditionUnknown, reasonResumed, "Deployment is resumed")
	}
}

// progress records that the rollout has just advanced, which starts the deadline again.
func (r *rollout) progress(reason, message string) {
	if !r.hasDeadline() {
		return
	}
	r.put(appsv1.DeploymentCondition{
		Type:    appsv1.DeploymentProgressing,
		Status:  corev1.ConditionTrue,
		Reason:  reason,
		Message: message,
	})
}

func (r *rollout) setProgressing(status corev1.ConditionStatus, reason, message string) {
	r.set(appsv1.DeploymentCondition{
		Type:    appsv1.DeploymentProgressing,
		Status:  status,
		Reason:  reason,
		Message: message,
	})
}

// set writes a condition unless it has the same status and reason already.
func (r *rollout) set(c appsv1.DeploymentCondition) {
	if before := r.lookUp(c.Type); before != nil && before.Status == c.Status && before.Reason == c.Reason {
		return
	}
	r.put(c)
}

// put writes a condition and its times.
func (r *rollout) put(c appsv1.DeploymentCondition) {
	c.LastUpdateTime = metav1.NewTime(r.now)
	c.LastTransitionTime = metav1.NewTime(r.now)
	if before := r.lookUp(c.Type); before != nil && before.Status == c.Status {
		c.LastTransitionTime = before.LastTransitionTime
	}
	r.remove(c.Type)
	r.status.Conditions = append(r.status.Conditions, c)
}

func (r *rollout) remove(kind appsv1.DeploymentConditionType) {
	r.status.Conditions = slices.DeleteFunc(r.status.Conditions, func(c appsv1.DeploymentCondition) bool {
		return c.Type == kind
	})
}

// lookUp returns a pointer to the condition of a kind in status, or nil.
func (r *rollout) lookUp(kind appsv1.DeploymentConditionType) *appsv1.DeploymentCondition {
	i := slices.IndexFunc(r.status.Conditions, func(c appsv1.DeploymentCondition) bool { return c.Type == kind })
	if i < 0 {
		return nil
	}
	return &r.status.Conditions[i]
}
