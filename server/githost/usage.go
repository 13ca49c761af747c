package githost

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/gitsync/origin"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// recordUsage sets or removes the RepositoryNearlyFull condition. `mainstay status` shows the condition as a warning.
func recordUsage(tx *state.Txn, usage origin.Usage, now time.Time) {
	switch {
	case tables.Cluster(tx) == nil:
	case !usage.IsHigh():
		tables.RemoveClusterCondition(tx, object.RepositoryNearlyFull)
	default:
		tables.SetClusterCondition(tx, metav1.Condition{
			Type:               object.RepositoryNearlyFull,
			Status:             metav1.ConditionTrue,
			Reason:             "NearLimit",
			Message:            usage.Warning(),
			LastTransitionTime: metav1.NewTime(now.Truncate(time.Second)),
		})
	}
}
