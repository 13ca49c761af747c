package statefulset

import (
	"cmp"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// updateStatus writes the status that results from this transaction.
func (r *statefulSetSync) updateStatus() {
	s := r.status
	s.ObservedGeneration = r.set.Generation
	s.UpdateRevision = r.updateRevision.name
	s.CurrentRevision = r.currentRevision.name
	r.countReplicas()
	desired := int32(r.desired())
	if s.UpdatedReplicas == desired && s.Replicas == desired && s.ReadyReplicas == desired && !r.onDelete() {
		s.CurrentRevision = s.UpdateRevision
		s.CurrentReplicas = s.UpdatedReplicas
	}
	if r.HeldReason != "" {
		s.UpdatedReplicas = 0 // No Pod has the template in Git.
	}
	r.syncProgressingCondition()
	reported := *r.set
	reported.Status = *s
	r.Tx.SetStatus(&reported)
}

func (r *statefulSetSync) onDelete() bool {
	return r.set.Spec.UpdateStrategy.Type == appsv1.OnDeleteStatefulSetStrategyType
}

// countReplicas sets the replica counts in the status. Terminating Pods count only towards Replicas.
func (r *statefulSetSync) countReplicas() {
	s := r.status
	s.Replicas, s.ReadyReplicas, s.AvailableReplicas = 0, 0, 0
	s.CurrentReplicas, s.UpdatedReplicas = 0, 0
	for pod := range state.ListBy(r.Tx, tables.PodsByOwner, string(r.set.UID)) {
		s.Replicas++
		if !podcontrol.Active(pod) {
			continue
		}
		if podstatus.PodReady(pod) {
			s.ReadyReplicas++
		}
		if r.AvailableInStatus(pod) {
			s.AvailableReplicas++
		}
		revision := podcontrol.RevisionOf(pod)
		if revision == s.UpdateRevision {
			s.UpdatedReplicas++
		}
		if revision == s.CurrentRevision {
			s.CurrentReplicas++
		}
	}
}

// syncProgressingCondition sets the Progressing condition. Its lastTransitionTime is when the rollout last advanced,
// because StatefulSet conditions have no lastUpdateTime.
func (r *statefulSetSync) syncProgressingCondition() {
	after := *r.set
	after.Status = *r.status
	var progress podcontrol.Progress
	if i := slices.IndexFunc(r.set.Status.Conditions, isProgressing); i >= 0 {
		before := r.set.Status.Conditions[i]
		progress = podcontrol.Progress{Reason: before.Reason, Since: before.LastTransitionTime}
	}
	progress, remaining := progress.After(podcontrol.Step{
		Held:     r.HeldReason != "",
		Waiting:  podcontrol.AwaitsVolumeTask(r.Tx, r.set),
		Done:     object.KindOf(r.set).Workload.Rollout(&after).Done,
		Changed:  r.set.Status.ObservedGeneration != r.set.Generation,
		Advanced: r.hasProgressed(),
	}, tables.DeadlineOf(r.Tx, r.set), r.Now)
	r.RequeueAfter(remaining)
	c := appsv1.StatefulSetCondition{
		Type:               object.StatefulSetProgressing,
		Status:             progress.Status(),
		Reason:             progress.Reason,
		Message:            cmp.Or(r.HeldReason, r.WaitReason),
		LastTransitionTime: progress.Since,
	}
	r.status.Conditions = append(slices.DeleteFunc(r.status.Conditions, func(old appsv1.StatefulSetCondition) bool {
		return isProgressing(old) || old.Type == object.AwaitingImages
	}), c)
	if r.Awaited != "" && r.HeldReason == "" {
		r.status.Conditions = append(r.status.Conditions, appsv1.StatefulSetCondition{
			Type:               object.AwaitingImages,
			Status:             corev1.ConditionTrue,
			Reason:             r.AwaitedReason,
			Message:            r.Awaited,
			LastTransitionTime: progress.Since,
		})
	}
}

func isProgressing(c appsv1.StatefulSetCondition) bool {
	return c.Type == object.StatefulSetProgressing
}

// hasProgressed reports whether the rollout has advanced since the status was last written.
func (r *statefulSetSync) hasProgressed() bool {
	after, before := r.status, &r.set.Status
	return after.UpdatedReplicas > before.UpdatedReplicas ||
		after.Replicas-after.UpdatedReplicas < before.Replicas-before.UpdatedReplicas ||
		podcontrol.ReadinessAdvanced(before.ReadyReplicas, after.ReadyReplicas, r.set.Spec.MinReadySeconds) ||
		after.AvailableReplicas > before.AvailableReplicas
}
