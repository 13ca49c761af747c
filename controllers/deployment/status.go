package deployment

import (
	"fmt"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wording"
)

// Reasons of the Progressing condition that the controller acts on. All other reasons are informational.
const (
	reasonAvailable = object.ReasonRolledOut
	reasonUpdated   = "ReplicaSetUpdated"
	reasonTimedOut  = object.ReasonTimedOut
	reasonPaused    = "DeploymentPaused"
	reasonResumed   = "DeploymentResumed"
	reasonWaiting   = podcontrol.ReasonWaitingForVolume
)

// updateStatus writes the Deployment's revision and status. It returns how long until the progress deadline.
func (r *deploymentSync) updateStatus() time.Duration {
	r.writeRevision()
	r.calculateStatus()
	r.syncAvailableCondition()
	r.syncProgressingCondition()
	reported := *r.d
	reported.Status = *r.status
	reported.Status.Conditions = r.conditions.list
	r.tx.SetStatus(&reported)
	return r.timeUntilDeadline()
}

// writeRevision copies the current ReplicaSet's revision to the Deployment.
func (r *deploymentSync) writeRevision() {
	if r.newRS == nil || r.d.Annotations[revisionAnnotation] == r.newRS.Annotations[revisionAnnotation] {
		return
	}
	d := r.d.DeepCopy()
	metav1.SetMetaDataAnnotation(&d.ObjectMeta, revisionAnnotation, r.newRS.Annotations[revisionAnnotation])
	r.tx.Update(d)
}

// calculateStatus adds up the statuses of the ReplicaSets.
func (r *deploymentSync) calculateStatus() {
	s := r.status
	s.ObservedGeneration = r.d.Generation
	s.Replicas = 0
	s.UpdatedReplicas = 0
	s.ReadyReplicas = 0
	s.AvailableReplicas = 0
	terminating, specified := int32(0), int32(0)
	for _, rs := range r.replicaSets {
		s.Replicas += rs.Status.Replicas
		s.ReadyReplicas += rs.Status.ReadyReplicas
		s.AvailableReplicas += rs.Status.AvailableReplicas
		specified += replicas(rs)
		terminating += ptr.Deref(rs.Status.TerminatingReplicas, 0)
	}
	if r.newRS != nil {
		s.UpdatedReplicas = r.newRS.Status.Replicas
	}
	s.UnavailableReplicas = max(specified-s.AvailableReplicas, 0)
	s.TerminatingReplicas = &terminating
}

// syncAvailableCondition sets the Available condition.
func (r *deploymentSync) syncAvailableCondition() {
	if r.status.AvailableReplicas >= r.desired()-r.maxUnavailable() {
		r.conditions.set(appsv1.DeploymentAvailable, corev1.ConditionTrue, "MinimumReplicasAvailable",
			"Deployment has minimum availability.")
		return
	}
	r.conditions.set(appsv1.DeploymentAvailable, corev1.ConditionFalse, "MinimumReplicasUnavailable",
		"Deployment does not have minimum availability.")
}

// isComplete reports whether all desired Pods have the current template and are available, and no others are left.
func (r *deploymentSync) isComplete() bool {
	r.calculateStatus()
	s := r.status
	return s.UpdatedReplicas == r.desired() && s.Replicas == r.desired() && s.AvailableReplicas == r.desired()
}

// syncProgressingCondition sets the Progressing condition, or removes it if the Deployment has no progress deadline.
func (r *deploymentSync) syncProgressingCondition() {
	if r.heldReason != "" {
		return // syncHeld has set the condition
	}
	if !r.conditions.hasProgressDeadline() {
		r.conditions.remove(appsv1.DeploymentProgressing)
		return
	}
	r.restartProgressDeadline()
	before := r.conditions.get(appsv1.DeploymentProgressing)
	if before != nil && before.Reason == reasonAvailable && r.status.Replicas == r.status.UpdatedReplicas {
		return
	}
	subject := fmt.Sprintf("Deployment %q", r.d.Name)
	if r.newRS != nil {
		subject = wording.For(r.newRS).Text(wording.NewReplicaSet, r.newRS.Name, wording.Short(r.newRS))
	}
	switch {
	case r.d.Spec.Paused:
	case r.isComplete():
		r.conditions.setProgressing(corev1.ConditionTrue, reasonAvailable, subject+" has successfully progressed.")
	case podcontrol.AwaitsVolumeTask(r.tx, r.d):
		r.conditions.setProgressing(corev1.ConditionTrue, reasonWaiting, subject+" is waiting for a volume.")
	case r.hasProgressed(), before != nil && before.Reason == reasonWaiting:
		r.conditions.recordProgress(reasonUpdated, subject+" is progressing.")
	case r.conditions.timedOut(before) && before.Reason != reasonTimedOut && r.awaitsGracePeriod():
		r.conditions.recordProgress(reasonUpdated, subject+" is progressing.")
	case r.conditions.timedOut(before):
		r.conditions.setProgressing(corev1.ConditionFalse, reasonTimedOut, subject+" has timed out progressing.")
	}
	r.reportAwaited()
}

// awaitsGracePeriod reports whether the rollout waits only for an old Pod that is within its grace period.
func (r *deploymentSync) awaitsGracePeriod() bool {
	return r.status.UpdatedReplicas <= r.status.AvailableReplicas && podcontrol.DrainingPod(r.tx, r.d, r.now) != nil
}

// restartProgressDeadline restarts the progress deadline when a new rollout begins without creating a ReplicaSet. Such
// a rollout would otherwise inherit the previous rollout's condition. There are two cases: the ReplicaSet cannot be
// created yet, or it already exists. The latter happens on a revert, if the previous rollout timed out before it
// created a ReplicaSet.
func (r *deploymentSync) restartProgressDeadline() {
	c := r.conditions.get(appsv1.DeploymentProgressing)
	timedOut := c != nil && c.Reason == reasonTimedOut
	awaitsReplicaSet := r.newRS == nil && (c == nil || c.Reason != reasonPaused)
	if r.d.Status.ObservedGeneration < r.d.Generation && (timedOut || awaitsReplicaSet) {
		r.conditions.recordProgress(reasonUpdated, fmt.Sprintf("Deployment %q is progressing.", r.d.Name))
	}
}

// reportAwaited puts what the rollout waits for into the Progressing condition, and beside it.
func (r *deploymentSync) reportAwaited() {
	c := r.conditions.get(appsv1.DeploymentProgressing)
	if c == nil || r.awaited == "" {
		r.conditions.remove(object.AwaitingImages)
		return
	}
	c.Message = object.AwaitingImagesMessage(r.awaited)
	r.conditions.set(object.AwaitingImages, corev1.ConditionTrue, r.awaitedReason, "")
	r.conditions.get(object.AwaitingImages).Message = r.awaited
}

// hasProgressed reports whether the rollout has advanced since the status was last written.
func (r *deploymentSync) hasProgressed() bool {
	after, before := r.status, r.d.Status
	return after.UpdatedReplicas > before.UpdatedReplicas ||
		after.Replicas-after.UpdatedReplicas < before.Replicas-before.UpdatedReplicas ||
		podcontrol.ReadinessAdvanced(before.ReadyReplicas, after.ReadyReplicas, r.d.Spec.MinReadySeconds) ||
		after.AvailableReplicas > before.AvailableReplicas
}

// timeUntilDeadline returns how long until the rollout exceeds its progress deadline, or 0 if no deadline is running.
func (r *deploymentSync) timeUntilDeadline() time.Duration {
	c := r.conditions.get(appsv1.DeploymentProgressing)
	if c == nil || r.d.Spec.Paused || r.heldReason != "" ||
		c.Reason == reasonTimedOut || c.Reason == reasonAvailable || c.Reason == reasonWaiting {
		return 0
	}
	// Times are stored in whole seconds. Requeue a second late: too early would cost an extra reconcile.
	return max(r.conditions.deadlineOf(c).Sub(r.now), 0) + time.Second
}
