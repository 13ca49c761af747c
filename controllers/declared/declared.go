// Package declared creates declared objects that are missing in the store. Mostly this is a Pod whose spec has changed
// in Git, after its predecessor has stopped. The package also stops such predecessors, once the new images are on the
// node. Finally, it looks after the results of declared Jobs. Start at Controller, Replacer and Results.
package declared

import (
	"fmt"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/json"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/admit"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const workers = 4

// Controller returns the controller that creates declared objects which are missing. setDefaults sets the same defaults
// as when the object was read from the repository.
func Controller(setDefaults func(object.Object)) engine.Controller {
	triggers := []engine.Trigger{
		engine.Each(engine.Self[*object.Source]),
		engine.EachMany(func(r state.Reader, ns *corev1.Namespace, add func(state.Key)) {
			for source := range state.List[*object.Source](r, ns.Name) {
				add(state.KeyOf(source))
			}
		}),
	}
	for _, kind := range object.Kinds() {
		if restorable(kind) {
			triggers = append(triggers, engine.OnDeleteKind(kind, sourceOf(kind)))
		}
	}
	return engine.Controller{
		Name:     "declared",
		Workers:  workers,
		Triggers: triggers,
		Reconcile: func(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
			return 0, restore(tx, key, setDefaults, now)
		},
	}
}

// restorable reports whether objects of a kind are created from their Source. A singleton always exists.
func restorable(kind object.Kind) bool { return kind.Declarable && !kind.Singleton }

// sourceOf returns a function that adds the Source of a deleted object.
func sourceOf(kind object.Kind) engine.KeysOf[object.Object] {
	return func(_ state.Reader, o object.Object, add func(state.Key)) {
		add(state.Key{Namespace: o.GetNamespace(), Name: object.SourceName(kind, o.GetName())})
	}
}

// restore creates the object that a Source declares, unless it exists, or is a finished Job that has expired.
func restore(tx *state.Txn, key state.Key, setDefaults func(object.Object), now time.Time) error {
	source, ok := state.Get[*object.Source](tx, key)
	if !ok {
		return nil
	}
	kind, ok := object.ByGVK(schema.FromAPIVersionAndKind(source.Spec.APIVersion, source.Spec.Kind))
	if !ok || !restorable(kind) {
		return nil
	}
	missing := state.Key{Namespace: source.Namespace, Name: source.Spec.Name}
	if _, exists := state.GetKind(tx, kind, missing); exists || !hasNamespace(tx, missing.Namespace) {
		return nil
	}
	o := kind.New()
	if err := json.Unmarshal(source.Spec.Declared, o); err != nil {
		place := fmt.Sprintf("%s:%d", source.Spec.Path, source.Spec.Line)
		return fmt.Errorf("read the declaration of %s %s at %s: %w", kind.Kind, missing, place, err)
	}
	o.SetNamespace(missing.Namespace)
	setDefaults(o)
	if pod, ok := o.(*corev1.Pod); ok {
		pod.Status = corev1.PodStatus{Phase: corev1.PodPending}
		admit.Pod(tx, pod)
	}
	if job, ok := o.(*batchv1.Job); ok {
		if result := tables.ResultOf(tx, source); result != nil && result.Expired(job, now) {
			return nil
		}
	}
	tx.Require(source) // A new commit may no longer declare it.
	tx.Create(o)
	return nil
}

func hasNamespace(r state.Reader, namespace string) bool {
	if namespace == "" || object.IsOwnNamespace(namespace) {
		return true
	}
	_, ok := state.Get[*corev1.Namespace](r, state.Key{Name: namespace})
	return ok
}
