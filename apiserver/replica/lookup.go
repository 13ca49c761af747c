package replica

import (
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// RegisteredNode returns a registered node.
func RegisteredNode(view state.Reader, name string) (*corev1.Node, error) {
	node, ok := state.Get[*corev1.Node](view, state.Key{Name: name})
	if !ok {
		return nil, apierrors.NewNotFound(nodeproto.NodesResource, name)
	}
	return node, nil
}

// Cluster returns the Cluster, or an empty one if there is none yet.
func Cluster(view state.Reader) *object.Cluster {
	if cluster := tables.Cluster(view); cluster != nil {
		return cluster
	}
	return &object.Cluster{}
}
