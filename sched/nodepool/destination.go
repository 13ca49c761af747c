package nodepool

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/sched"
	"github.com/mainstay-cluster/mainstay/state"
)

// PlaceSuccessors is like sched.PlaceSuccessors, but also counts on the machines that pools can add.
func PlaceSuccessors(tx *state.Txn, now time.Time) podcontrol.Placer {
	place := sched.PlaceSuccessors(tx, now)
	canGrow := map[state.Key]bool{} // by podcontrol.GroupOf, because each answer reads all Pods
	return func(leaving, next *corev1.Pod) podcontrol.Destination {
		destination := place(leaving, next)
		if destination.Obstacle == "" || next.Spec.NodeName != "" {
			return destination
		}
		group := podcontrol.GroupOf(leaving)
		if _, known := canGrow[group]; !known {
			canGrow[group] = CanGrowFor(tx, next, now)
		}
		if canGrow[group] {
			return podcontrol.Destination{}
		}
		return destination
	}
}
