// Package replicaset maintains the Pods of ReplicaSets. It adopts and releases Pods by selector, creates missing ones,
// deletes surplus ones in Kubernetes' order, and writes the status. It never looks into a Pod's spec. Start at
// reconcile.
package replicaset

import (
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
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
func Controller() engine.Controller {
	return engine.Controller{
		Name:    "replicaset",
		Workers: workers,
		Triggers: []engine.Trigger{
			engine.EachButStatus(engine.Self[*appsv1.ReplicaSet]),
			engine.EachMany(ofPod),
		},
		Reconcile: reconcile,
	}
}

// ofPod adds the ReplicaSet that owns the Pod, or those that may adopt it.
func ofPod(r state.Reader, pod *corev1.Pod, add func(state.Key)) {
	if metav1.GetControllerOfNoCopy(pod) != nil {
		if key, ok := engine.Owner[*corev1.Pod]("ReplicaSet")(pod); ok {
			add(key)
		}
		return
	}
	for rs := range state.List[*appsv1.ReplicaSet](r, pod.Namespace) {
		if podcontrol.Selects(rs.Spec.Selector, pod.Labels) {
			add(state.KeyOf(rs))
		}
	}
}

func reconcile(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	rs, ok := state.Get[*appsv1.ReplicaSet](tx, key)
	if !ok || rs.DeletionTimestamp != nil {
		return 0, nil
	}
	active := claim(tx, rs)
	before := tx.Writes()
	missing := scale(tx, rs, active, now)
	if tx.Writes() > before {
		tx.Require(rs) // A new scale makes this transaction a conflict.
	}
	next := report(tx, rs, now)
	if missing {
		return engine.Soon, nil
	}
	return next, nil
}

// scale creates or deletes Pods, at most one burst. It reports whether more remain to be created or deleted.
func scale(tx *state.Txn, rs *appsv1.ReplicaSet, active []*corev1.Pod, now time.Time) (more bool) {
	diff := int(ptr.Deref(rs.Spec.Replicas, 1)) - len(active)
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
func create(tx *state.Txn, rs *appsv1.ReplicaSet, n int, now time.Time) {
	names := make([]string, n)
	for i := range n {
		pod := podcontrol.FromTemplate(&rs.Spec.Template, rs)
		podcontrol.Create(tx, pod)
		names[i] = pod.Name
	}
	emit(tx, rs, "SuccessfulCreate", podcontrol.PodsMessage("Created", names), now)
}

func remove(tx *state.Txn, rs *appsv1.ReplicaSet, surplus []*corev1.Pod, now time.Time) {
	names := make([]string, len(surplus))
	for i, pod := range surplus {
		podcontrol.Delete(tx, pod, now)
		names[i] = pod.Name
	}
	emit(tx, rs, "SuccessfulDelete", podcontrol.PodsMessage("Deleted", names), now)
}

// owned returns the Pods of rs that match a predicate.
func owned(r state.Reader, rs *appsv1.ReplicaSet, which func(*corev1.Pod) bool) []*corev1.Pod {
	pods := make([]*corev1.Pod, 0, rs.Status.Replicas)
	for pod := range state.ListBy(r, tables.PodsByOwner, string(rs.UID)) {
		if which(pod) {
			pods = append(pods, pod)
		}
	}
	return pods
}
