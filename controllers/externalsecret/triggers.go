package externalsecret

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// triggers cover all that taskOf reads.
func triggers() []engine.Trigger {
	return []engine.Trigger{
		engine.EachMany(func(r state.Reader, e *esapi.ExternalSecret, add func(state.Key)) {
			add(state.KeyOf(e))
			addWriters(r, e.Namespace, e.TargetName(), add)
		}),
		engine.OnChange(func(r state.Reader, s *object.Source, add func(state.Key)) {
			if s.Spec.Kind == "Secret" {
				addWriters(r, s.Namespace, s.Spec.Name, add)
			}
		}),
		engine.OnChange(func(r state.Reader, secret *corev1.Secret, add func(state.Key)) {
			addWriters(r, secret.Namespace, secret.Name, add)
			addReaders(r, secret, add)
		}),
		engine.OnChange(addReaders[*corev1.ConfigMap]),
		engine.OnChange(addReaders[*corev1.ServiceAccount]),
		engine.OnChange(func(r state.Reader, namespace *corev1.Namespace, add func(state.Key)) {
			engine.AddKeys(state.List[*esapi.ExternalSecret](r, namespace.Name), add)
		}),
		engine.EachManyIgnoreStatus(addUsers[*esapi.SecretStore]),
		engine.EachManyIgnoreStatus(addUsers[*esapi.ClusterSecretStore]),
	}
}

// addWriters adds the ExternalSecrets that have a Secret as their target.
func addWriters(r state.Reader, namespace, secret string, add func(state.Key)) {
	engine.AddKeys(state.ListBy(r, tables.ExternalSecretsByTarget, namespace+"/"+secret), add)
}

// addUsers adds the ExternalSecrets of a store.
func addUsers[T object.Object](r state.Reader, store T, add func(state.Key)) {
	for e := range state.List[*esapi.ExternalSecret](r, store.GetNamespace()) {
		if storeKey(e) == state.KeyOf(store) {
			add(state.KeyOf(e))
		}
	}
}

// addReaders adds the ExternalSecrets whose store may refer to an object.
func addReaders[T object.Object](r state.Reader, o T, add func(state.Key)) {
	refersToIt := func(ref esapi.StoreReference) bool { return ref.Name == o.GetName() }
	for store := range state.List[*esapi.SecretStore](r, o.GetNamespace()) {
		if slices.ContainsFunc(store.References(), refersToIt) {
			addUsers(r, store, add)
		}
	}
	for store := range state.List[*esapi.ClusterSecretStore](r, "") {
		if slices.ContainsFunc(esapi.AsSecretStore(store).References(), refersToIt) {
			addUsers(r, store, add)
		}
	}
}
