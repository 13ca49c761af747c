package garbagecollector

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/retention"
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

// isDeletedWithNamespace is false for Backups, which outlive their claims as volumes do, and for Builds, which a
// revert needs.
func isDeletedWithNamespace(kind object.Kind) bool {
	return kind.Namespaced && kind.GroupVersionKind != object.KindFor[*object.Backup]().GroupVersionKind &&
		kind.GroupVersionKind != object.KindFor[*object.Build]().GroupVersionKind
}

// addMissingNamespace adds the object's namespace if it does not exist.
func addMissingNamespace(r state.Reader, o object.Object, add func(state.Key)) {
	if !tables.HasNamespace(r, o.GetNamespace()) {
		add(state.Key{Name: o.GetNamespace()})
	}
}

func emptyNamespace(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	if tables.HasNamespace(tx, key.Name) || !hasActiveRevision(tx) || tables.IsMissing(tx, key.Name) {
		return 0, nil
	}
	for _, kind := range object.Kinds() {
		if !isDeletedWithNamespace(kind) {
			continue
		}
		for _, o := range slices.Collect(state.ListKind(tx, kind, key.Name)) {
			if tx.Writes() >= burst {
				return engine.Soon, nil
			}
			if namesTerminatingPods(tx, o) {
				continue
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

// namesTerminatingPods reports whether an object is a retained Service, or has its endpoints.
func namesTerminatingPods(r state.Reader, o object.Object) bool {
	key := state.KeyOf(o)
	switch o.(type) {
	case *corev1.Service:
	case *discoveryv1.EndpointSlice:
		key.Name = o.GetLabels()[discoveryv1.LabelServiceName]
	default:
		return false
	}
	svc, ok := state.Get[*corev1.Service](r, key)
	return ok && retention.IsRetained(svc)
}
