package statefulset

import (
	"cmp"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/event"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// report writes the status that results from this transaction.
func (r *rollout) report() {
	s := r.status
	s.ObservedGeneration = r.set.Generation
	s.UpdateRevision = r.newest.name
	s.CurrentRevision = r.before.name
	r.count()
	wanted := int32(r.wanted())
	if s.UpdatedReplicas == wanted && s.Replicas == wanted && s.ReadyReplicas == wanted && !r.onDelete() {
		s.CurrentRevision = s.UpdateRevision
		s.CurrentReplicas = s.UpdatedReplicas
	}
	if r.held != "" {
		s.UpdatedReplicas = 0 // No Pod has the template in Git.
	}
	r.judgeProgress()
	reported := *r.set
	reported.Status = *s
	r.tx.SetStatus(&reported)
}

func (r *rollout) onDelete() bool {
	return r.set.Spec.UpdateStrategy.Type == appsv1.OnDeleteStatefulSetStrategyType
}

// count sets the replica counts in the status. Terminating Pods count only towards Replicas.
func (r *rollout) count() {
	s := r.status
	s.Replicas, s.ReadyReplicas, s.AvailableReplicas = 0, 0, 0
	s.CurrentReplicas, s.UpdatedReplicas = 0, 0
	for pod := range state.ListBy(r.tx, tables.PodsByOwner, string(r.set.UID)) {
		s.Replicas++
		if !podcontrol.Active(pod) {
			continue
		}
		if object.PodReady(pod) {
			s.ReadyReplicas++
		}
		if r.available(pod) {
			s.AvailableReplicas++
		}
		switch revision := revisionOf(pod); revision {
		case s.UpdateRevision:
			s.UpdatedReplicas++
			if revision == s.CurrentRevision {
				s.CurrentReplicas++
			}
		case s.CurrentRevision:
			s.CurrentReplicas++
		}
	}
}

// judgeProgress sets the Progressing condition. Its lastTransitionTime is when the rollout last advanced, because
// StatefulSet conditions have no lastUpdateTime.
func (r *rollout) judgeProgress() {
	after := *r.set
	after.Status = *r.status
	before := r.progressing()
	progress := podcontrol.Progress{Reason: before.Reason, Since: before.LastTransitionTime}
	progress, left := progress.After(podcontrol.Step{
		Held:     r.held != "",
		Done:     object.KindOf(r.set).Workload.Rollout(&after).Done,
		Changed:  r.set.Status.ObservedGeneration != r.set.Generation,
		Advanced: r.progressed(),
	}, r.now)
	r.requeueAfter(left)
	c := appsv1.StatefulSetCondition{
		Type:               object.StatefulSetProgressing,
		Status:             progress.Status(),
		Reason:             progress.Reason,
		Message:            cmp.Or(r.held, r.waits),
		LastTransitionTime: progress.Since,
	}
	r.status.Conditions = append(slices.DeleteFunc(r.status.Conditions, isProgressing), c)
}

// progressing returns the Progressing condition from before this transaction, or the zero value.
func (r *rollout) progressing() appsv1.StatefulSetCondition {
	if i := slices.IndexFunc(r.set.Status.Conditions, isProgressing); i >= 0 {
		return r.set.Status.Conditions[i]
	}
	return appsv1.StatefulSetCondition{}
}

func isProgressing(c appsv1.StatefulSetCondition) bool {
	return c.Type == object.StatefulSetProgressing
}

// progressed reports whether the rollout has advanced since the status was last written.
func (r *rollout) progressed() bool {
	now, before := r.status, &r.set.Status
	return now.UpdatedReplicas > before.UpdatedReplicas ||
		now.Replicas-now.UpdatedReplicas < before.Replicas-before.UpdatedReplicas ||
		now.ReadyReplicas > before.ReadyReplicas ||
		now.AvailableReplicas > before.AvailableReplicas
}

// emit emits one Event each for the Pods that this transaction has started and stopped.
func (r *rollout) emit() {
	for _, e := range []struct {
		reason, done string
		names        []string
	}{
		{"SuccessfulCreate", "Created", r.started},
		{"SuccessfulDelete", "Deleted", r.stopped},
	} {
		if len(e.names) == 0 {
			continue
		}
		event.Emit(r.tx, event.Event{
			About:   r.set,
			From:    "statefulset-controller",
			Type:    corev1.EventTypeNormal,
			Reason:  e.reason,
			Message: podcontrol.PodsMessage(e.done, e.names),
		}, r.now)
	}
}
