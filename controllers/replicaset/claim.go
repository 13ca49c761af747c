package replicaset

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/state"
)

// claim releases owned Pods that the selector no longer matches, and adopts Pods without a controller that it matches.
// It returns the active Pods that rs owns afterwards.
func claim(tx *state.Txn, rs *set) []*corev1.Pod {
	before := tx.Writes()
	active := owned(tx, rs, podcontrol.Active)
	for _, pod := range active {
		if !podcontrol.Selects(rs.spec.Selector, pod.Labels) {
			podcontrol.Release(tx, rs.owner, pod)
		}
	}
	podcontrol.Adopt(tx, rs.owner)
	if tx.Writes() > before {
		return owned(tx, rs, podcontrol.Active)
	}
	return active
}
