package tables

import (
	"k8s.io/apimachinery/pkg/api/equality"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// UpdateClusterStatus changes the status of the Cluster, which must exist. The status has many writers, so tx conflicts
// if another one has changed it.
func UpdateClusterStatus(tx *state.Txn, change func(*object.ClusterStatus)) {
	cluster := Cluster(tx)
	changed := cluster.DeepCopy()
	change(&changed.Status)
	if equality.Semantic.DeepEqual(cluster.Status, changed.Status) {
		return
	}
	if cluster.ResourceVersion != "" { // otherwise tx has created it
		tx.Require(cluster)
	}
	tx.SetStatus(changed)
}

// SetClusterCondition is UpdateClusterStatus for one condition.
func SetClusterCondition(tx *state.Txn, c metav1.Condition) {
	UpdateClusterStatus(tx, func(s *object.ClusterStatus) { apimeta.SetStatusCondition(&s.Conditions, c) })
}

// RemoveClusterCondition is the opposite of SetClusterCondition.
func RemoveClusterCondition(tx *state.Txn, name string) {
	UpdateClusterStatus(tx, func(s *object.ClusterStatus) { apimeta.RemoveStatusCondition(&s.Conditions, name) })
}
