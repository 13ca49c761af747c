// Package statefulset maintains the Pods of StatefulSets. Each Pod has its own name, ordinal and claims, and no two
// Pods of the same name ever exist at once. Pods start from the lowest ordinal; they are stopped and updated from the
// highest. Only Git can change a cluster, so a stuck Pod never blocks the rollout of a fixed template. Start at
// reconcile.
package statefulset

import (
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// workers is more than one so that transactions of several StatefulSets share an entry of the log.
	workers = 8
	// burst is the maximum number of Pods that one transaction starts or stops.
	burst = 500
)

// Controller returns the StatefulSet controller.
func Controller() engine.Controller {
	return engine.Controller{
		Name:    "statefulset",
		Workers: workers,
		Triggers: append(podcontrol.OrderTriggers[*appsv1.StatefulSet](),
			engine.EachButStatus(engine.Self[*appsv1.StatefulSet]),
			engine.Each(ofPod),
			engine.EachMany(ofClaim),
			engine.EachMany(podcontrol.AwaitingImages[*appsv1.StatefulSet]),
		),
		Reconcile: reconcile,
	}
}

// ofPod derives a StatefulSet's key from the Pod's name. It ignores the owner, because the StatefulSet may be waiting
// for a foreign Pod to free the name.
func ofPod(pod *corev1.Pod) (state.Key, bool) {
	set, _, ok := object.SplitOrdinal(pod.Name)
	return state.Key{Namespace: pod.Namespace, Name: set}, ok
}

// rollout reconciles one StatefulSet in one transaction.
type rollout struct {
	tx     *state.Txn
	now    time.Time
	set    *appsv1.StatefulSet       // as it was read, except that holdBack may give it an earlier template
	status *appsv1.StatefulSetStatus // to be written

	history *podcontrol.History
	newest  template // the template in Git
	before  template // the template of Pods below the partition

	pods    []*corev1.Pod // the wanted Pods in ordinal order; nil entries are missing Pods
	surplus []*corev1.Pod // the Pods to scale away, highest ordinal first

	started []string      // names of the Pods created, for one Event
	stopped []string      // names of the Pods deleted, for one Event
	waits   string        // why the rollout is waiting, if the Pods' statuses do not show it; else ""
	held    string        // which Job the template in Git waits for; "" if none
	again   time.Duration // delay until the next reconcile; 0 means wait for a change
}

func reconcile(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	set, ok := state.Get[*appsv1.StatefulSet](tx, key)
	if !ok || set.DeletionTimestamp != nil {
		return 0, nil
	}
	r := &rollout{
		tx:     tx,
		now:    now,
		set:    set,
		status: set.Status.DeepCopy(),
	}
	if idle, err := r.holdBack(); idle || err != nil {
		return 0, err
	}
	if err := r.findRevisions(); err != nil {
		return 0, err
	}
	adopted := podcontrol.Adopt(tx, set)
	r.findPods()
	r.noteComplete()
	r.keepClaims(adopted)
	r.start()
	r.stop()
	r.update()
	r.forgetRevisions()
	if tx.Writes() > 0 {
		tx.Require(set) // A new template or scale makes this transaction a conflict.
	}
	r.emit()
	r.report()
	return r.again, nil
}

func (r *rollout) wanted() int { return int(ptr.Deref(r.set.Spec.Replicas, 1)) }

// first returns the ordinal of r.pods[0].
func (r *rollout) first() int { return object.FirstOrdinal(r.set) }

// ordered reports whether Pods start and stop one after the other.
func (r *rollout) ordered() bool {
	return r.set.Spec.PodManagementPolicy != appsv1.ParallelPodManagement
}

// requeueAfter schedules another reconcile after wait at the latest. It ignores a wait of 0 or less.
func (r *rollout) requeueAfter(wait time.Duration) {
	if wait > 0 && (r.again == 0 || wait < r.again) {
		r.again = wait
	}
}

// full reports whether this transaction has reached burst. If so, it schedules the next one at once.
func (r *rollout) full() bool {
	if len(r.started)+len(r.stopped) < burst {
		return false
	}
	r.requeueAfter(engine.Soon)
	return true
}
