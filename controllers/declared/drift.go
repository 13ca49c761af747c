// Package declared corrects drift: it recreates objects that Git declares but that are missing from the store. The
// usual case is a standalone Pod whose spec has changed in Git. The package stops the old Pod once the new images are
// on its node, and then recreates it. The package also maintains the results of declared Jobs, and the phases of Helm
// releases. Start at correctDrift, replacePod, syncJobResult and decideReleases.
package declared

import (
	"fmt"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/json"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const workers = 4

// DriftController returns the controller that corrects drift by recreating missing declared objects. setDefaults sets
// the same defaults as when the object was read from the repository.
func DriftController(setDefaults func(object.Object)) engine.Controller {
	triggers := []engine.Trigger{
		engine.Each(engine.Self[*object.Source]),
		engine.EachMany(func(r state.Reader, ns *corev1.Namespace, add func(state.Key)) {
			engine.AddKeys(state.List[*object.Source](r, ns.Name), add)
		}),
	}
	for _, kind := range object.Kinds() {
		if recreatable(kind) {
			triggers = append(triggers, engine.OnDeleteKind(kind, addSourceOf(kind)))
		}
	}
	return engine.Controller{
		Name:     "declared",
		Workers:  workers,
		Triggers: triggers,
		Reconcile: func(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
			return 0, correctDrift(tx, key, setDefaults, now)
		},
	}
}

// recreatable reports whether objects of a kind are created from their Source. A singleton always exists.
func recreatable(kind object.Kind) bool { return kind.Declarable && !kind.Singleton }

// addSourceOf returns a function that adds the Source of a deleted object.
func addSourceOf(kind object.Kind) engine.KeysOf[object.Object] {
	return func(_ state.Reader, o object.Object, add func(state.Key)) {
		add(state.Key{Namespace: o.GetNamespace(), Name: object.SourceName(kind, o.GetName())})
	}
}

// correctDrift creates the object that a Source declares, if that object is missing. A finished Job that has expired is
// not recreated.
func correctDrift(tx *state.Txn, key state.Key, setDefaults func(object.Object), now time.Time) error {
	source, ok := state.Get[*object.Source](tx, key)
	if !ok {
		return nil
	}
	kind, ok := object.ByGVK(schema.FromAPIVersionAndKind(source.Spec.APIVersion, source.Spec.Kind))
	if !ok || !recreatable(kind) {
		return nil
	}
	missing := state.Key{Namespace: source.Namespace, Name: source.Spec.Name}
	if _, exists := state.GetKind(tx, kind, missing); exists || !tables.HasNamespace(tx, missing.Namespace) {
		return nil
	}
	o := kind.New()
	if err := json.Unmarshal(source.Spec.Declared, o); err != nil {
		location := fmt.Sprintf("%s:%d", source.Spec.Path, source.Spec.Line)
		return fmt.Errorf("read the declaration of %s %s at %s: %w", kind.Kind, missing, location, err)
	}
	o.SetNamespace(missing.Namespace)
	setDefaults(o)
	if pod, ok := o.(*corev1.Pod); ok {
		pod.Status = corev1.PodStatus{Phase: corev1.PodPending}
		admission.AdmitPod(tx, pod)
	}
	if job, ok := o.(*batchv1.Job); ok {
		if result := tables.ResultOf(tx, source); result != nil && result.Expired(job, now) {
			return nil
		}
	}
	tx.Require(source) // Conflict if a concurrent commit removes the declaration.
	tx.Create(o)
	return nil
}
