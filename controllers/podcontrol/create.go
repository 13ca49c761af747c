package podcontrol

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/admit"
)

// Create completes a new Pod from its classes and its namespace's LimitRanges, and stores it. All controllers create
// Pods through it. It cannot fail, because quotas and limits were checked with the commit.
func Create(tx *state.Txn, pod *corev1.Pod) {
	admit.Pod(tx, pod)
	tx.Create(pod)
}
