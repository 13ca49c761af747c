package nodeapi

import (
	"errors"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// refuseNode returns the error for a node with another cluster's id, and records it for health. The node has a
// certificate of this cluster, so it may well run this cluster's Pods.
func refuseNode(tx *state.Txn, cluster *object.Cluster, req nodeproto.Registration) error {
	refused := tables.RecordRefusedNode(tx, req.Node.Name, req.Cluster, time.Now())
	return apierrors.NewConflict(nodeproto.NodesResource, req.Node.Name, errors.New(refused.Explain(cluster)))
}

// acceptNode records the id of the first admitted node, which all others must then have. It also forgets that this
// node was refused.
func acceptNode(tx *state.Txn, cluster *object.Cluster, req nodeproto.Registration) {
	isFirst := cluster.Status.DerivedID != ""
	wasRefused := cluster.Status.RefusedNode != nil && cluster.Status.RefusedNode.Name == req.Node.Name
	if !isFirst && !wasRefused {
		return
	}
	updated := cluster.DeepCopy()
	updated.Status.DerivedID = ""
	if req.Cluster != cluster.Name {
		updated.Status.ID = req.Cluster
	}
	if wasRefused {
		updated.Status.RefusedNode = nil
	}
	tx.Require(cluster)
	tx.SetStatus(updated)
}
