package garbagecollector

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// maxFinishedPods is how many finished Pods of a ReplicaSet are kept for users to inspect.
const maxFinishedPods = 3

// finishedPodGC returns the controller that deletes the oldest finished Pods of a kind that has already replaced them.
func finishedPodGC[T object.Object](name string) engine.Controller {
	owner := engine.Owner[*corev1.Pod](object.KindFor[T]().Kind)
	return engine.Controller{
		Name: name,
		Triggers: []engine.Trigger{
			engine.Each(func(pod *corev1.Pod) (state.Key, bool) {
				key, ok := owner(pod)
				return key, ok && podstatus.PodFinished(pod) && pod.DeletionTimestamp == nil
			}),
		},
		Reconcile: deleteFinished[T],
	}
}

func deleteFinished[T object.Object](tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	owner, ok := state.Get[T](tx, key)
	if !ok {
		return 0, nil
	}
	var pods []*corev1.Pod
	for pod := range state.ListBy(tx, tables.PodsByOwner, string(owner.GetUID())) {
		if podstatus.PodFinished(pod) && pod.DeletionTimestamp == nil {
			pods = append(pods, pod)
		}
	}
	slices.SortStableFunc(pods, func(a, b *corev1.Pod) int {
		return a.CreationTimestamp.Compare(b.CreationTimestamp.Time)
	})
	for _, pod := range pods[:max(len(pods)-maxFinishedPods, 0)] {
		podcontrol.Delete(tx, pod, now)
	}
	return 0, nil
}
