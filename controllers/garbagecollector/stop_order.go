package garbagecollector

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// stopOrderGC returns the controller that lets a terminating Pod stop once the Pods that depend on it have, or are
// overdue.
func stopOrderGC() engine.Controller {
	addWaiting := func(r state.Reader, pod *corev1.Pod, add func(state.Key)) {
		if pod.DeletionTimestamp == nil {
			return
		}
		if len(object.StopsAfter(pod)) > 0 {
			add(state.KeyOf(pod))
		}
		if owner := metav1.GetControllerOfNoCopy(pod); owner != nil {
			engine.AddKeys(state.ListBy(r, tables.PodsByAwaitedOwner, string(owner.UID)), add)
		}
	}
	return engine.Controller{
		Name:      "garbage-stop-order",
		Triggers:  []engine.Trigger{engine.EachMany(addWaiting)},
		Reconcile: releaseStop,
	}
}

func releaseStop(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	pod, ok := state.Get[*corev1.Pod](tx, key)
	if !ok || pod.DeletionTimestamp == nil || len(object.StopsAfter(pod)) == 0 {
		return 0, nil
	}
	stopAt := pod.DeletionTimestamp.Add(-object.Seconds(ptr.Deref(pod.DeletionGracePeriodSeconds, 0)))
	if now.Before(stopAt) && hasRunningDependents(tx, pod) {
		return stopAt.Sub(now), nil
	}
	released := pod.DeepCopy()
	delete(released.Annotations, object.StopsAfterAnnotation)
	tx.Update(released)
	return 0, nil
}

func hasRunningDependents(r state.Reader, pod *corev1.Pod) bool {
	for _, owner := range object.StopsAfter(pod) {
		for dependent := range state.ListBy(r, tables.PodsByOwner, owner) {
			if !podstatus.PodFinished(dependent) {
				return true
			}
		}
	}
	return false
}
