package garbagecollector

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// oneOffGC returns the controller that deletes the Pods of `exec --fresh` whose clients no longer keep them.
func oneOffGC() engine.Controller {
	oneOffs := func(pod *corev1.Pod) (state.Key, bool) { return state.KeyOf(pod), object.IsOneOff(pod) }
	return engine.Controller{
		Name:      "garbage-one-offs",
		Triggers:  []engine.Trigger{engine.Each(oneOffs)},
		Reconcile: deleteExpiredOneOff,
	}
}

func deleteExpiredOneOff(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	pod, ok := state.Get[*corev1.Pod](tx, key)
	if !ok || !object.IsOneOff(pod) || tables.IsDeclared(tx, pod) {
		return 0, nil
	}
	if remaining := object.OneOffUntil(pod).Sub(now); remaining > 0 {
		return remaining, nil
	}
	podcontrol.Delete(tx, pod, now)
	return 0, nil
}
