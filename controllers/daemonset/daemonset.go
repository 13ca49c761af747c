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

const (
	// workers is more than one so that transactions of several DaemonSets share a Raft log entry.
	workers = 4
	// burst is the approximate maximum number of Pods that one transaction creates or deletes.
	burst = 500
)

// Controller returns the DaemonSet controller. A reconcile reads all nodes, so it relies on the engine to merge changes
// during the cooldown of a large DaemonSet.
func Controller() engine.Controller {
	return podcontrol.Ordered[*appsv1.DaemonSet](engine.Controller{
		Name:    "daemonset",
		Workers: workers,
		Triggers: []engine.Trigger{
			engine.EachIgnoreStatus(engine.Self[*appsv1.DaemonSet]),
			engine.EachMany(podcontrol.OwnersOfPod[*appsv1.DaemonSet]),
			engine.EachMany(allDaemonSets),
			podcontrol.VolumeTaskTrigger[*appsv1.DaemonSet](),
			engine.EachMany(func(r state.Reader, _ *nodev1.RuntimeClass, add func(state.Key)) {
				allDaemonSets(r, nil, add)
			}),
		},
		Reconcile: reconcile,
	})
}

// allDaemonSets adds every DaemonSet, since any of them may gain or lose a node, or be waiting for that node to pull
// images.
func allDaemonSets(r state.Reader, _ *corev1.Node, add func(state.Key)) {
	for set := range state.List[*appsv1.DaemonSet](r, "") {
		add(state.KeyOf(set))
	}
}

// daemonSetSync reconciles one DaemonSet in one transaction.
type daemonSetSync struct {
	tx      *state.Txn
	now     time.Time
	set     *appsv1.DaemonSet // as it was read, except that applyHold may substitute the previous template
	history *podcontrol.History

	critical bool // new Pods start even on a node under pressure

	// The nodes that the template allows, sorted by name:
	eligible []nodePods // nodes that should run a Pod of the newest template
	tainted  []nodePods // nodes whose taints keep new Pods away
	notReady []string   // nodes that would be eligible if they were Ready
	deferred []string   // nodes that keep an outdated Pod while they are under pressure

	recentlyNotReady int32 // nodes in notReady that still count as desired
	misscheduled     int32 // Ready nodes that have a Pod but would not get a new one

	created    []string      // names of the Pods created, for one Event
	deleted    []string      // names of the Pods deleted, for one Event
	failed     []string      // descriptions of the failed Pods that were replaced, for one Event
	waitReason string        // why the rollout is waiting, if the statuses of running Pods do not show it; else ""
	awaited    string        // the images or volumes that new Pods lack; else ""
	heldReason string        // which Job the template in Git waits for; "" if none
	again      time.Duration // delay until the next reconcile; 0 means wait for a change
}

func reconcile(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	set, ok := state.Get[*appsv1.DaemonSet](tx, key)
	if !ok || set.DeletionTimestamp != nil {
		return 0, nil
	}
	if podcontrol.RestoreConfigChanges(tx, set) {
		return engine.Soon, nil
	}
	r := &daemonSetSync{tx: tx, now: now, set: set}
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
	return r.again, nil
}

// requeueAfter schedules another reconcile after wait at the latest. It ignores a wait of 0 or less.
func (r *daemonSetSync) requeueAfter(wait time.Duration) {
	if wait > 0 && r.again != engine.Soon && (r.again == 0 || wait < r.again) {
		r.again = max(wait, 2*engine.Soon) // Simulations treat Soon as "now", and their clock never advances.
	}
}

// burstReached reports whether this transaction has reached burst. If so, it schedules the next one immediately.
func (r *daemonSetSync) burstReached() bool {
	if len(r.created)+len(r.deleted) < burst {
		return false
	}
	r.again = engine.Soon
	return true
}
