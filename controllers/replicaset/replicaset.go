// Package replicaset maintains the Pods of ReplicaSets and ReplicationControllers. It adopts and releases Pods by
// selector, creates missing ones, deletes surplus ones in Kubernetes' order, and writes the status. It never looks into
// a Pod's spec. Start at reconcile.
package replicaset

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// burst is how many Pods one transaction creates or deletes, as in Kubernetes; that many take 1 MB in the log. Each
// transaction reads all Pods of the ReplicaSet, so for a large one the limit rises to half its Pods, up to burstMax.
const (
	burst    = 500
	burstMax = 5000
)

// workers is more than one so that transactions of several ReplicaSets share an entry of the log.
const workers = 16

// Controller returns the ReplicaSet controller.
func Controller() engine.Controller { return controller("replicaset", fromReplicaSet) }

// ReplicationController returns the controller of ReplicationControllers.
func ReplicationController() engine.Controller {
	return controller("replicationcontroller", fromReplicationController)
}

func controller[T object.Object](name string, setOf func(T) *set) engine.Controller {
	return engine.Controller{
		Name:    name,
		Workers: workers,
		Triggers: append(podcontrol.OrderTriggers[T](),
			engine.EachButStatus(engine.Self[T]),
			engine.EachMany(podcontrol.Controlling[T]),
		),
		Reconcile: func(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
			owner, ok := state.Get[T](tx, key)
			if !ok || owner.GetDeletionTimestamp() != nil {
				return 0, nil
			}
			return reconcile(tx, setOf(owner), now)
		},
	}
}

func reconcile(tx *state.Txn, rs *set, now time.Time) (time.Duration, error) {
	active := claim(tx, rs)
	before := tx.Writes()
	missing := !holdBack(tx, rs, now) && scale(tx, rs, active, now)
	if tx.Writes() > before {
		tx.Require(rs.owner) // A new scale makes this transaction a conflict.
	}
	next := report(tx, rs, now)
	if missing {
		return engine.Soon, nil
	}
	return next, nil
}

// scale creates or deletes Pods, at most one burst. It reports whether more remain to be created or deleted.
func scale(tx *state.Txn, rs *set, active []*corev1.Pod, now time.Time) (more bool) {
	diff := int(ptr.Deref(rs.spec.Replicas, 1)) - len(active)
	most := min(max(burst, len(active)/2), burstMax)
	switch {
	case diff > 0:
		create(tx, rs, min(diff, most), now)
	case diff < 0:
		remove(tx, rs, surplus(tx, rs, active, min(-diff, most)), now)
	}
	return max(diff, -diff) > most
}

// create creates n Pods. This cannot fail: there are no quotas and no admission, the template was validated with its
// commit, and a taken name only makes the transaction run again. So neither ReplicaSets nor Deployments ever have the
// condition ReplicaFailure.
func create(tx *state.Txn, rs *set, n int, now time.Time) {
	names := make([]string, n)
	for i := range n {
		pod := podcontrol.FromTemplate(&rs.spec.Template, rs.owner)
		podcontrol.Create(tx, pod)
		names[i] = pod.Name
	}
	emit(tx, rs, "SuccessfulCreate", podcontrol.PodsMessage("Created", names), now)
}

func remove(tx *state.Txn, rs *set, surplus []*corev1.Pod, now time.Time) {
	names := make([]string, len(surplus))
	for i, pod := range surplus {
		podcontrol.Delete(tx, pod, now)
		names[i] = pod.Name
	}
	emit(tx, rs, "SuccessfulDelete", podcontrol.PodsMessage("Deleted", names), now)
}

// owned returns the Pods of rs that match a predicate.
func owned(r state.Reader, rs *set, which func(*corev1.Pod) bool) []*corev1.Pod {
	pods := make([]*corev1.Pod, 0, rs.status.Replicas)
	for pod := range state.ListBy(r, tables.PodsByOwner, string(rs.owner.GetUID())) {
		if which(pod) {
			pods = append(pods, pod)
		}
	}
	return pods
}
