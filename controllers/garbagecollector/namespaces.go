package garbagecollector

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// namespaceGC returns the controller that empties deleted namespaces. The commit that removes a namespace also removes
// its declared objects, so only objects created by controllers are left.
func namespaceGC() engine.Controller {
	triggers := []engine.Trigger{
		engine.OnDelete(func(_ state.Reader, ns *corev1.Namespace, add func(state.Key)) { add(state.KeyOf(ns)) }),
		engine.EachMany(func(r state.Reader, _ *object.Cluster, add func(state.Key)) {
			// These include the Pods that nodes reported before the first revision became active.
			for pod := range state.ListBy(r, tables.PodsByOwner, "") {
				addMissingNamespace(r, pod, add)
			}
		}),
	}
	for _, kind := range object.Kinds() {
		if isDeletedWithNamespace(kind) {
			triggers = append(triggers, engine.EachKind(kind, addMissingNamespace))
		}
	}
	return engine.Controller{
		Name:      "garbage-namespaces",
		Triggers:  triggers,
		Reconcile: emptyNamespace,
	}
}

// isDeletedWithNamespace is false for Backups, which outlive their claims as volumes do.
func isDeletedWithNamespace(kind object.Kind) bool {
	return kind.Namespaced && kind.GroupVersionKind != object.KindFor[*object.Backup]().GroupVersionKind
}

// addMissingNamespace adds the object's namespace if it does not exist.
func addMissingNamespace(r state.Reader, o object.Object, add func(state.Key)) {
	if key := (state.Key{Name: o.GetNamespace()}); namespaceMissing(r, key) {
		add(key)
	}
}

// namespaceMissing reports whether a namespace does not exist. The cluster's own namespaces always exist. Sources of
// cluster-scoped objects have no namespace, so "" is not missing.
func namespaceMissing(r state.Reader, key state.Key) bool {
	if key.Name == "" || object.IsBuiltInNamespace(key.Name) {
		return false
	}
	_, ok := state.Get[*corev1.Namespace](r, key)
	return !ok
}

func emptyNamespace(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	if !namespaceMissing(tx, key) || !hasActiveRevision(tx) {
		return 0, nil
	}
	for _, kind := range object.Kinds() {
		if !isDeletedWithNamespace(kind) {
			continue
		}
		var contents []object.Object
		for o := range state.ListKind(tx, kind, key.Name) {
			contents = append(contents, o)
		}
		for _, o := range contents {
			if tx.Writes() >= burst {
				return engine.Soon, nil
			}
			switch o := o.(type) {
			case *corev1.Pod:
				podcontrol.Delete(tx, o, now)
			case *corev1.PersistentVolumeClaim:
				volumes.RemoveClaim(tx, o, now)
			case *object.VolumeTask:
				volumes.CancelTask(tx, o, now)
			default:
				tx.Delete(o)
			}
		}
	}
	return 0, nil
}
