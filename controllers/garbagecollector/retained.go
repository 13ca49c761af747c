package garbagecollector

import (
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/object/retention"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// retainedConfigGC returns the controller that deletes ConfigMaps, Secrets, ServiceAccounts and Services that were
// removed from Git, once no Pod needs them. Its keys are the names of namespaces.
func retainedConfigGC() engine.Controller {
	triggers := []engine.Trigger{
		engine.EachMany(addIfRetaining[*corev1.Pod]),
		engine.EachMany(addIfRetaining[*appsv1.ControllerRevision]),
		engine.EachMany(addIfRetaining[*corev1.ServiceAccount]),
		engine.EachMany(addIfRetaining[*esapi.ExternalSecret]),
		engine.EachMany(addIfRetaining[*certapi.ManagedCertificate]),
		engine.Each(namespaceIfRetained[*corev1.ConfigMap]),
		engine.Each(namespaceIfRetained[*corev1.Secret]),
		engine.Each(namespaceIfRetained[*corev1.Service]),
	}
	for _, kind := range object.Workloads() {
		triggers = append(triggers, engine.EachKind(kind, addIfRetaining[object.Object]))
	}
	return engine.Controller{
		Name:      "garbage-retained",
		Triggers:  triggers,
		Reconcile: deleteUnneeded,
	}
}

func addIfRetaining[T object.Object](r state.Reader, o T, add func(state.Key)) {
	if len(tables.Retained(r, o.GetNamespace())) > 0 {
		add(state.Key{Name: o.GetNamespace()})
	}
}

func namespaceIfRetained[T object.Object](o T) (state.Key, bool) {
	return state.Key{Name: o.GetNamespace()}, retention.IsRetained(o)
}

func deleteUnneeded(tx *state.Txn, key state.Key, _ time.Time) (time.Duration, error) {
	retained := tables.Retained(tx, key.Name)
	if len(retained) == 0 {
		return 0, nil
	}
	dependencies := tables.DependenciesOf(tx, key.Name)
	for _, o := range retained {
		if tx.Writes() >= burst {
			return engine.Soon, nil
		}
		if !dependencies.Requires(o) {
			tx.Delete(o)
		}
	}
	return 0, nil
}
