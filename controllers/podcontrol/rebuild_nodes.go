package podcontrol

import (
	"time"

	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// NodePollInterval is how often a workload checks whether its UnreportedNodes are back.
const NodePollInterval = 5 * time.Second

// UnreportedNodes returns the nodes that may have run a workload before a rebuild, and have not joined since.
func UnreportedNodes(r state.Reader, workload object.Object) []string {
	cluster := tables.Cluster(r)
	if cluster == nil {
		return nil
	}
	rebuilt := apimeta.FindStatusCondition(cluster.Status.Conditions, object.Recovering)
	if rebuilt == nil || rebuilt.Status == metav1.ConditionFalse &&
		workload.GetCreationTimestamp().After(rebuilt.LastTransitionTime.Time) {
		return nil // The workload is newer than the rebuild, so it has no Pods from before.
	}
	return volumes.AwaitedNodes(r)
}
