package replicaset

import (
	"time"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/state"
)

// claimPods releases owned Pods that the selector no longer matches, and adopts matching Pods that have no controller.
// It returns the Pods that rs owns afterwards.
func claimPods(tx *state.Txn, rs *replicaSet, now time.Time) *podSurvey {
	pods := surveyPods(tx, rs, now)
	for _, pod := range pods.unselected {
		podcontrol.Release(tx, rs.owner, pod)
	}
	if podcontrol.Adopt(tx, rs.owner) || len(pods.unselected) > 0 {
		return surveyPods(tx, rs, now)
	}
	return pods
}
