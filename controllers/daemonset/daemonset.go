// Package daemonset keeps one Pod of each DaemonSet on every node that the template allows. It does not bind Pods: each
// Pod names its node in its node affinity, and the scheduler checks that there is room. Nodes that are not Ready are
// left alone, and do not hold up a rollout. Start at reconcile.
package daemonset

import (
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/state"
)

// workers is more than one so that transactions of several DaemonSets share a Raft log entry.
const workers = 4

// Controller returns the DaemonSet controller. A reconcile reads all nodes, so it relies on the engine to merge changes
// during the cooldown of a large DaemonSet.
func Controller(newPlacer podcontrol.NewPlacerFunc) engine.Controller {
	return podcontrol.Ordered[*appsv1.DaemonSet](engine.Controller{
		Name:    "daemonset",
		Workers: workers,
		Triggers: append(podcontrol.RoomTriggers[*appsv1.DaemonSet](),
			engine.EachIgnoreStatus(engine.Self[*appsv1.DaemonSet]),
			engine.EachMany(podcontrol.OwnersOf[*appsv1.DaemonSet, *corev1.Pod]),
			// Any DaemonSet may gain or lose a node, or be waiting for that node to pull images.
			engine.Any[*corev1.Node](engine.All[*appsv1.DaemonSet]),
			podcontrol.VolumeTaskTrigger[*appsv1.DaemonSet](),
			engine.Any[*nodev1.RuntimeClass](engine.All[*appsv1.DaemonSet]),
		),
		Reconcile: func(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
			return reconcile(tx, key, now, newPlacer)
		},
	})
}

// daemonSetSync reconciles one DaemonSet in one transaction.
type daemonSetSync struct {
	podcontrol.Pass
	set     *appsv1.DaemonSet // as it was read, except that applyHold may substitute the previous template
	history *podcontrol.History

	// The nodes that the template allows, sorted by name:
	eligible []nodePods // nodes that should run a Pod of the newest template
	tainted  []nodePods // nodes whose taints keep new Pods away
	notReady []string   // nodes that would be eligible if they were Ready

	recentlyNotReady int32 // nodes in notReady that still count as desired
	misscheduled     int32 // Ready nodes that have a Pod but would not get a new one

	failed []string // descriptions of the failed Pods that were replaced, for one Event
}

func reconcile(tx *state.Txn, key state.Key, now time.Time, newPlacer podcontrol.NewPlacerFunc) (time.Duration, error) {
	set, ok := state.Get[*appsv1.DaemonSet](tx, key)
	if !ok || set.DeletionTimestamp != nil {
		return 0, nil
	}
	if podcontrol.RestoreConfigChanges(tx, set) {
		return engine.Soon, nil
	}
	r := &daemonSetSync{set: set}
	r.Pass = podcontrol.Pass{
		Tx:              tx,
		Now:             now,
		MinReadySeconds: set.Spec.MinReadySeconds,
		NewPlacer:       newPlacer,
	}
	if idle, err := r.applyHold(); idle || err != nil {
		return 0, err
	}
	history, err := podcontrol.RecordTemplate(tx, r.set, set.Status.CollisionCount)
	if err != nil {
		return 0, err
	}
	r.history = history
	podcontrol.Adopt(tx, set)
	r.classifyNodes()
	r.rollingUpdate()
	r.createMissingPods()
	history.Prune(set.Spec.RevisionHistoryLimit)
	if tx.Writes() > 0 {
		tx.Require(set) // Conflict if the template was changed concurrently.
	}
	r.emitEvents()
	r.updateStatus()
	return r.Again, nil
}
