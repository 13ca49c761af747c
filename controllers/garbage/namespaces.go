package garbage

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/state/volumes"
)

// namespaces returns the controller that empties deleted namespaces. The commit that removes a namespace also removes
// its declared objects, so only objects created by controllers are left.
func namespaces() engine.Controller {
	triggers := []engine.Trigger{
		engine.OnDelete(func(_ state.Reader, ns *corev1.Namespace, add func(state.Key)) { add(state.KeyOf(ns)) }),
		engine.EachMany(func(r state.Reader, _ *object.Cluster, add func(state.Key)) {
			// These include the Pods that nodes reported before the first revision became active.
			for pod := range state.ListBy(r, tables.PodsByOwner, "") {
				addMissing(r, pod, add)
			}
		}),
	}
	for _, kind := range object.Kinds() {
		if kind.Namespaced {
			triggers = append(triggers, engine.EachKind(kind, addMissing))
		}
	}
	return engine.Controller{
		Name:      "garbage-namespaces",
		Workers:   1,
		Triggers:  triggers,
		Reconcile: emptyNamespace,
	}
}

// addMissing adds the object's namespace if it does not exist.
func addMissing(r state.Reader, o object.Object, add func(state.Key)) {
	if key := (state.Key{Name: o.GetNamespace()}); missing(r, key) {
		add(key)
	}
}

// missing reports whether a namespace does not exist. The cluster's own namespaces always exist. Sources of
// cluster-scoped objects have no namespace, so "" is not missing.
func missing(r state.Reader, key state.Key) bool {
	if key.Name == "" || object.IsOwnNamespace(key.Name) {
		return false
	}
	_, ok := state.Get[*corev1.Namespace](r, key)
	return !ok
}

func emptyNamespace(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	if !missing(tx, key) || !activated(tx) {
		return 0, nil
	}
	for _, kind := range object.Kinds() {
		if !kind.Namespaced {
			continue
		}
		var doomed []object.Object
		for o := range state.ListKind(tx, kind, key.Name) {
			doomed = append(doomed, o)
		}
		for _, o := range doomed {
			if tx.Writes() >= burst {
				return engine.Soon, nil
			}
			switch o := o.(type) {
			case *corev1.Pod:
				podcontrol.Delete(tx, o, now)
			case *corev1.PersistentVolumeClaim:
				volumes.RemoveClaim(tx, o, now)
			default:
				tx.Delete(o)
			}
		}
	}
	return 0, nil
}
