package replicaset

import (
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// podSurvey is all that a reconcile needs to know about the Pods of a ReplicaSet. There may be 100 000, so it is
// collected in one pass.
type podSurvey struct {
	rs       *replicaSet
	template labels.Selector
	now      time.Time

	active        []*corev1.Pod
	replaced      int           // how many of them a drain is replacing
	unselected    []*corev1.Pod // the active ones that the selector no longer matches
	status        appsv1.ReplicaSetStatus
	nextAvailable time.Duration // until the next ready Pod becomes available; 0 if there is none
}

func surveyPods(r state.Reader, rs *replicaSet, now time.Time) *podSurvey {
	s := &podSurvey{
		rs:       rs,
		template: labels.SelectorFromSet(rs.spec.Template.Labels),
		now:      now,
		active:   make([]*corev1.Pod, 0, rs.status.Replicas),
		status:   appsv1.ReplicaSetStatus{TerminatingReplicas: new(int32(0))},
	}
	for pod := range state.ListBy(r, tables.PodsByOwner, string(rs.owner.GetUID())) {
		s.add(pod)
	}
	return s
}

func (s *podSurvey) add(pod *corev1.Pod) {
	if pod.DeletionTimestamp != nil && !podstatus.PodFinished(pod) {
		*s.status.TerminatingReplicas++
	}
	if !podcontrol.Active(pod) {
		return
	}
	s.active = append(s.active, pod)
	s.status.Replicas++
	if !podcontrol.CountsAsReplica(pod) {
		s.replaced++
	}
	if s.template.Matches(labels.Set(pod.Labels)) {
		s.status.FullyLabeledReplicas++
	}
	if !podcontrol.Selects(s.rs.spec.Selector, pod.Labels) {
		s.unselected = append(s.unselected, pod)
	}
	minReady := time.Duration(s.rs.spec.MinReadySeconds) * time.Second
	wait, ready := podcontrol.AvailableIn(pod, minReady, s.now)
	switch {
	case ready && wait == 0:
		s.status.ReadyReplicas++
		s.status.AvailableReplicas++
	case ready:
		s.status.ReadyReplicas++
		s.nextAvailable = engine.Sooner(s.nextAvailable, wait)
	}
}

func updateStatus(tx *state.Txn, rs *replicaSet, pods *podSurvey) {
	status := pods.status
	status.ObservedGeneration, status.Conditions = rs.owner.GetGeneration(), rs.status.Conditions
	tx.SetStatus(rs.withStatus(status))
}
