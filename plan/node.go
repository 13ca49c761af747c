package plan

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
)

// updateExtendedResources updates the capacity of a Node whose extended resources change in Git.
func (c *Change) updateExtendedResources(tx *state.Txn) {
	if after, ok := c.After.(*corev1.Node); ok {
		before := c.Before.(*corev1.Node)
		node := *after
		node.Status = before.Status
		node.Status = podspec.WithOfferedResources(&node, podspec.OfferedResources(before))
		tx.SetStatus(&node)
	}
}
