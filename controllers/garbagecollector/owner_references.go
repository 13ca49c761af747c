package garbagecollector

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const workers = 8

// podGC returns the controller that deletes Pods whose owners are gone. It also deletes terminating Pods whose node is
// gone, because that node can never report that they have stopped.
func podGC() engine.Controller {
	triggers := []engine.Trigger{
		engine.EachMany(func(r state.Reader, pod *corev1.Pod, add func(state.Key)) {
			if tables.AllOwnersDeleted(r, pod) || terminatingOnDeletedNode(r, pod) {
				add(state.KeyOf(pod))
			}
		}),
		engine.OnDelete(func(r state.Reader, node *corev1.Node, add func(state.Key)) {
			engine.AddKeys(state.ListBy(r, tables.PodsByNode, node.Name), add)
		}),
	}
	return engine.Controller{
		Name:     "garbage-pods",
		Workers:  workers,
		Triggers: append(triggers, onOwnerDeleted(tables.PodsByOwner)...),
		Reconcile: func(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
			pod, ok := state.Get[*corev1.Pod](tx, key)
			switch {
			case !ok:
			case awaitsJobTracking(pod) && tables.AllOwnersDeleted(tx, pod):
				tx.Delete(pod)
			case tables.AllOwnersDeleted(tx, pod) && podcontrol.MustFinish(tx, pod):
				orphan := pod.DeepCopy()
				orphan.OwnerReferences, orphan.Finalizers = nil, nil
				tx.Update(orphan) // orphanGC deletes it when it has finished
			case tables.AllOwnersDeleted(tx, pod) || terminatingOnDeletedNode(tx, pod):
				podcontrol.Delete(tx, pod, now)
			}
			return 0, nil
		},
	}
}

// awaitsJobTracking reports whether a Pod exists only so that its Job can count it. Its node may never report it again.
func awaitsJobTracking(pod *corev1.Pod) bool {
	return object.HasJobTrackingFinalizer(pod) && podstatus.PodFinished(pod) && pod.DeletionTimestamp != nil
}

// terminatingOnDeletedNode reports whether a Pod is terminating on a node that no longer exists.
func terminatingOnDeletedNode(r state.Reader, pod *corev1.Pod) bool {
	if pod.DeletionTimestamp == nil {
		return false
	}
	_, ok := state.Get[*corev1.Node](r, state.Key{Name: pod.Spec.NodeName})
	return !ok
}

// dependentGC returns the controller that deletes objects of type T once all their owners are gone. It cleans up the
// objects other than Pods that a deleted workload created.
func dependentGC[T object.Object](name string, byOwner state.Index[T]) engine.Controller {
	withoutOwner := engine.EachMany(func(r state.Reader, o T, add func(state.Key)) {
		if tables.AllOwnersDeleted(r, o) {
			add(state.KeyOf(o))
		}
	})
	return engine.Controller{
		Name:     name,
		Workers:  workers,
		Triggers: append(onOwnerDeleted(byOwner), withoutOwner),
		Reconcile: func(tx *state.Txn, key state.Key, _ time.Time) (time.Duration, error) {
			if o, ok := state.Get[T](tx, key); ok && tables.AllOwnersDeleted(tx, o) {
				tx.Delete(o)
			}
			return 0, nil
		},
	}
}

// onOwnerDeleted returns triggers that add a workload's dependents of type T when the workload is deleted.
func onOwnerDeleted[T object.Object](byOwner state.Index[T]) (triggers []engine.Trigger) {
	addDependents := func(r state.Reader, workload object.Object, add func(state.Key)) {
		engine.AddKeys(state.ListBy(r, byOwner, string(workload.GetUID())), add)
	}
	for _, kind := range object.Workloads() {
		triggers = append(triggers, engine.OnDeleteKind(kind, addDependents))
	}
	return triggers
}
