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
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// workers is more than one so that transactions of several StatefulSets share a Raft log entry.
	workers = 8
	// burst is the maximum number of Pods that one transaction starts or stops.
	burst = 500
)

// Controller returns the StatefulSet controller.
func Controller() engine.Controller {
	return podcontrol.Ordered[*appsv1.StatefulSet](engine.Controller{
		Name:    "statefulset",
		Workers: workers,
		Triggers: []engine.Trigger{
			engine.EachIgnoreStatus(engine.Self[*appsv1.StatefulSet]),
			engine.Each(statefulSetForPod),
			engine.EachMany(statefulSetsForClaim),
			engine.EachMany(podcontrol.AwaitingImages[*appsv1.StatefulSet]),
			podcontrol.VolumeTaskTrigger[*appsv1.StatefulSet](),
		},
		Reconcile: reconcile,
	})
}

// statefulSetForPod derives a StatefulSet's key from the Pod's name. It ignores the owner, because the StatefulSet may
// be waiting for a Pod that it does not own to release the name.
func statefulSetForPod(pod *corev1.Pod) (state.Key, bool) {
	set, _, ok := object.SplitOrdinal(pod.Name)
	return state.Key{Namespace: pod.Namespace, Name: set}, ok
}

// statefulSetSync reconciles one StatefulSet in one transaction.
type statefulSetSync struct {
	tx     *state.Txn
	now    time.Time
	set    *appsv1.StatefulSet       // as it was read, except that applyHold may substitute the previous template
	status *appsv1.StatefulSetStatus // the status to write

	history         *podcontrol.History
	updateRevision  revisionTemplate // the template in Git
	currentRevision revisionTemplate // the template of Pods below the partition

	pods      []*corev1.Pod // the desired Pods in ordinal order; nil entries are missing Pods
	condemned []*corev1.Pod // the Pods that a scale-down removes, highest ordinal first

	created    []string      // names of the Pods created, for one Event
	deleted    []string      // names of the Pods deleted, for one Event
	waitReason string        // why the rollout is waiting, if the Pods' statuses do not show it; else ""
	awaited    string        // the images or volumes that new Pods lack; else ""
	heldReason string        // which Job the template in Git waits for; "" if none
	again      time.Duration // delay until the next reconcile; 0 means wait for a change
}

func reconcile(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	set, ok := state.Get[*appsv1.StatefulSet](tx, key)
	if !ok || set.DeletionTimestamp != nil {
		return 0, nil
	}
	if podcontrol.RestoreConfigChanges(tx, set) {
		return engine.Soon, nil
	}
	r := &statefulSetSync{
		tx:     tx,
		now:    now,
		set:    set,
		status: set.Status.DeepCopy(),
	}
	if idle, err := r.applyHold(); idle || err != nil {
		return 0, err
	}
	if err := r.findRevisions(); err != nil {
		return 0, err
	}
	adopted := podcontrol.Adopt(tx, set)
	r.findPods()
	r.syncAllPodsKnown()
	r.syncClaims(adopted)
	r.scaleUp()
	r.scaleDown()
	r.rollingUpdate()
	r.truncateHistory()
	if tx.Writes() > 0 {
		tx.Require(set) // Conflict if the template or the replica count was changed concurrently.
	}
	r.emitEvents()
	r.updateStatus()
	return r.again, nil
}

func (r *statefulSetSync) desired() int { return int(ptr.Deref(r.set.Spec.Replicas, 1)) }

// startOrdinal returns the ordinal of r.pods[0].
func (r *statefulSetSync) startOrdinal() int { return object.FirstOrdinal(r.set) }

// ordered reports whether Pods start and stop one after the other.
func (r *statefulSetSync) ordered() bool {
	return r.set.Spec.PodManagementPolicy != appsv1.ParallelPodManagement
}

// requeueAfter schedules another reconcile after wait at the latest. It ignores a wait of 0 or less.
func (r *statefulSetSync) requeueAfter(wait time.Duration) {
	if wait > 0 && (r.again == 0 || wait < r.again) {
		r.again = wait
	}
}

// burstReached reports whether this transaction has reached burst. If so, it schedules the next one immediately.
func (r *statefulSetSync) burstReached() bool {
	if len(r.created)+len(r.deleted) < burst {
		return false
	}
	r.requeueAfter(engine.Soon)
	return true
}
