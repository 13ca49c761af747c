// Package daemonset keeps one Pod of each DaemonSet on every node that the template allows. It does not bind Pods:
// each names its node in its affinity, and the scheduler checks that there is room. Nodes that are not Ready are left
// alone, and do not hold up a rollout. Start at reconcile.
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
	// workers is more than one so that transactions of several DaemonSets share an entry of the log.
	workers = 4
	// burst is about how many Pods one transaction starts or stops at most.
	burst = 500
)

// Controller returns the DaemonSet controller. A reconcile reads all nodes, so it relies on the engine to merge changes
// while a large DaemonSet rests.
func Controller() engine.Controller {
	return engine.Controller{
		Name:    "daemonset",
		Workers: workers,
		Triggers: append(podcontrol.OrderTriggers[*appsv1.DaemonSet](),
			engine.EachButStatus(engine.Self[*appsv1.DaemonSet]),
			engine.EachMany(podcontrol.Controlling[*appsv1.DaemonSet]),
			engine.EachMany(allDaemonSets),
			engine.EachMany(func(r state.Reader, _ *nodev1.RuntimeClass, add func(state.Key)) {
				allDaemonSets(r, nil, add)
			}),
		),
		Reconcile: reconcile,
	}
}

// allDaemonSets adds every DaemonSet, since any of them may gain or lose a node, or be waiting for its images.
func allDaemonSets(r state.Reader, _ *corev1.Node, add func(state.Key)) {
	for set := range state.List[*appsv1.DaemonSet](r, "") {
		add(state.KeyOf(set))
	}
}

// rollout reconciles one DaemonSet in one transaction.
type rollout struct {
	tx      *state.Txn
	now     time.Time
	set     *appsv1.DaemonSet // as it was read, except that holdBack may give it an earlier template
	history *podcontrol.History

	critical bool // new Pods start even on a node under pressure

	// The nodes that the template allows, by name:
	open   []slot   // those that should run a Pod of the newest template
	closed []slot   // those whose taints keep new Pods away
	away   []string // those that would be open if they were Ready
	spared []string // those that keep an outdated Pod while they are under pressure

	awaited      int32 // nodes in away that still count as desired
	misscheduled int32 // Ready nodes that have a Pod but would not get a new one

	started []string      // names of the Pods created, for one Event
	stopped []string      // names of the Pods deleted, for one Event
	failed  []string      // descriptions of the failed Pods that were replaced, for one Event
	waits   string        // why the rollout is waiting, if the statuses of running Pods do not show it; else ""
	held    string        // which Job the template in Git waits for; "" if none
	again   time.Duration // delay until the next reconcile; 0 means wait for a change
}

func reconcile(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	set, ok := state.Get[*appsv1.DaemonSet](tx, key)
	if !ok || set.DeletionTimestamp != nil {
		return 0, nil
	}
	r := &rollout{tx: tx, now: now, set: set}
	if idle, err := r.holdBack(); idle || err != nil {
		return 0, err
	}
	history, err := podcontrol.RecordTemplate(tx, r.set, set.Status.CollisionCount)
	if err != nil {
		return 0, err
	}
	r.history = history
	podcontrol.Adopt(tx, set)
	r.survey()
	r.update()
	r.fill()
	history.Prune(set.Spec.RevisionHistoryLimit)
	if tx.Writes() > 0 {
		tx.Require(set) // A new template makes this transaction a conflict.
	}
	r.emit()
	r.report()
	return r.again, nil
}

// requeueAfter schedules another reconcile after wait at the latest. It ignores a wait of 0 or less.
func (r *rollout) requeueAfter(wait time.Duration) {
	if wait > 0 && r.again != engine.Soon && (r.again == 0 || wait < r.again) {
		r.again = max(wait, 2*engine.Soon) // A simulation takes Soon to mean now, and its clock stands still.
	}
}

// full reports whether this transaction has reached burst. If so, it schedules the next one at once.
func (r *rollout) full() bool {
	if len(r.started)+len(r.stopped) < burst {
		return false
	}
	r.again = engine.Soon
	return true
}
