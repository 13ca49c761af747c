package podcontrol

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/state"
)

// Create stores a new Pod. All controllers create Pods through it.
func Create(tx *state.Txn, pod *corev1.Pod) {
	tx.Create(pod)
}
