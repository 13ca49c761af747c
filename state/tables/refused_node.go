package tables

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// RecordRefusedNode notes in the Cluster's status that a node has another cluster's id. It writes only a few times in
// object.RefusedNodeTTL, however often nodes try.
func RecordRefusedNode(tx *state.Txn, name, id string, now time.Time) *object.RefusedNode {
	refused := &object.RefusedNode{
		Name: name,
		ID:   display.Shorten(display.Printable(id)),
		At:   metav1.NewTime(now.Truncate(time.Second)),
	}
	cluster := Cluster(tx)
	last := cluster.Status.RefusedNode
	isRecorded := last != nil && now.Sub(last.At.Time) < object.RefusedNodeTTL/3
	if !isRecorded && cluster.Status.Level >= object.ClusterIDLevel {
		UpdateClusterStatus(tx, func(s *object.ClusterStatus) { s.RefusedNode = refused })
	}
	return refused
}
