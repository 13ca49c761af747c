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

	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// workers is more than one so that transactions of several StatefulSets share a Raft log entry.
const workers = 8

// Controller returns the StatefulSet controller.
func Controller(newPlacer podcontrol.NewPlacerFunc) engine.Controller {
	return podcontrol.Ordered[*appsv1.StatefulSet](engine.Controller{
		Name:    "statefulset",
		Workers: workers,
		Triggers: append(podcontrol.RoomTriggers[*appsv1.StatefulSet](),
			engine.EachIgnoreStatus(engine.Self[*appsv1.StatefulSet]),
			engine.Each(statefulSetForPod),
			engine.EachMany(statefulSetsForClaim),
			engine.EachMany(podcontrol.AwaitingImages[*appsv1.StatefulSet]),
			podcontrol.VolumeTaskTrigger[*appsv1.StatefulSet](),
		),
		Reconcile: func(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
			return reconcile(tx, key, now, newPlacer)
		},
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
	podcontrol.Pass
	set    *appsv1.StatefulSet       // as it was read, except that applyHold may substitute the previous template
	status *appsv1.StatefulSetStatus // the status to write

	history         *podcontrol.History
	updateRevision  revisionTemplate // the template in Git
	currentRevision revisionTemplate // the template of Pods below the partition

	pods      []*corev1.Pod // the desired Pods in ordinal order; nil entries are missing Pods
	condemned []*corev1.Pod // the Pods that a scale-down removes, highest ordinal first
}

func reconcile(tx *state.Txn, key state.Key, now time.Time, newPlacer podcontrol.NewPlacerFunc) (time.Duration, error) {
	set, ok := state.Get[*appsv1.StatefulSet](tx, key)
	if !ok || set.DeletionTimestamp != nil {
		return 0, nil
	}
	if podcontrol.RestoreConfigChanges(tx, set) {
		return engine.Soon, nil
	}
	r := &statefulSetSync{
		Pass: podcontrol.Pass{
			Tx:              tx,
			Now:             now,
			MinReadySeconds: set.Spec.MinReadySeconds,
			NewPlacer:       newPlacer,
		},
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
	r.history.Prune(set.Spec.RevisionHistoryLimit, r.currentRevision.name)
	if tx.Writes() > 0 {
		tx.Require(set) // Conflict if the template or the replica count was changed concurrently.
	}
	podcontrol.ReportPods(event.For(tx, set, "statefulset-controller", now), r.Deleted, r.Created)
	r.updateStatus()
	return r.Again, nil
}

func (r *statefulSetSync) desired() int { return int(ptr.Deref(r.set.Spec.Replicas, 1)) }

// startOrdinal returns the ordinal of r.pods[0].
func (r *statefulSetSync) startOrdinal() int { return object.FirstOrdinal(r.set) }

// ordered reports whether Pods start and stop one after the other.
func (r *statefulSetSync) ordered() bool {
	return r.set.Spec.PodManagementPolicy != appsv1.ParallelPodManagement
}
