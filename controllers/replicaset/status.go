package replicaset

import (
	"time"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// updateStatus writes the status after this transaction. It returns how long until the next ready Pod becomes
// available, or 0 if there is none.
func updateStatus(tx *state.Txn, rs *replicaSet, now time.Time) (next time.Duration) {
	status := appsv1.ReplicaSetStatus{ObservedGeneration: rs.owner.GetGeneration(), Conditions: rs.status.Conditions}
	minReady := time.Duration(rs.spec.MinReadySeconds) * time.Second
	template := labels.SelectorFromSet(rs.spec.Template.Labels)
	terminating := int32(0)
	for pod := range state.ListBy(tx, tables.PodsByOwner, string(rs.owner.GetUID())) {
		if pod.DeletionTimestamp != nil && !podstatus.PodFinished(pod) {
			terminating++
		}
		if !podcontrol.Active(pod) {
			continue
		}
		status.Replicas++
		if template.Matches(labels.Set(pod.Labels)) {
			status.FullyLabeledReplicas++
		}
		wait, ready := podcontrol.AvailableIn(pod, minReady, now)
		switch {
		case ready && wait == 0:
			status.ReadyReplicas++
			status.AvailableReplicas++
		case ready:
			status.ReadyReplicas++
			next = engine.Sooner(next, wait)
		}
	}
	status.TerminatingReplicas = &terminating
	tx.SetStatus(rs.withStatus(status))
	return next
}
