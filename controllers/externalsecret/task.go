package externalsecret

import (
	"crypto/sha256"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/object/retention"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// task is an ExternalSecret, with everything in one snapshot that its refresh depends on.
type task struct {
	*esapi.ExternalSecret
	secret   *corev1.Secret // the target; nil if it does not exist
	declared bool           // the repository declares the target
	owner    string         // the ExternalSecret that writes the target; it may be another one with the same target
	admitted bool           // the store's conditions allow this namespace

	store      *esapi.SecretStore          // nil if it does not exist
	referenced map[reference]object.Object // the objects that the store refers to, if they exist

	// version and storeVersion are digests of names and version numbers, never of values.
	version, storeVersion string
}

// storeKey returns the key of an ExternalSecret's store. It has no namespace for a ClusterSecretStore.
func storeKey(e *esapi.ExternalSecret) state.Key {
	if e.Spec.SecretStoreRef.Kind == esapi.ClusterSecretStoreKind {
		return state.Key{Name: e.Spec.SecretStoreRef.Name}
	}
	return state.Key{Namespace: e.Namespace, Name: e.Spec.SecretStoreRef.Name}
}

// getStore returns a store of either kind.
func getStore(r state.Reader, key state.Key) (object.Object, bool) {
	if key.Namespace == "" {
		return state.GetKind(r, object.KindFor[*esapi.ClusterSecretStore](), key)
	}
	return state.GetKind(r, object.KindFor[*esapi.SecretStore](), key)
}

func taskOf(r state.Reader, e *esapi.ExternalSecret) *task {
	target := state.Key{Namespace: e.Namespace, Name: e.TargetName()}
	t := &task{ExternalSecret: e, declared: true}
	if owner := tables.ExternalSecretOf(r, target); owner != nil {
		t.declared, t.owner = false, owner.Name
	}
	t.secret, _ = state.Get[*corev1.Secret](r, target)
	t.version = digest(e.UID, e.Generation, e.Labels, e.Annotations, t.owner)
	if store, ok := getStore(r, storeKey(e)); ok {
		t.readStore(r, esapi.AsSecretStore(store))
	}
	return t
}

func (t *task) readStore(r state.Reader, store *esapi.SecretStore) {
	var labels map[string]string
	if namespace, ok := state.Get[*corev1.Namespace](r, state.Key{Name: t.Namespace}); ok {
		labels = namespace.Labels
	}
	t.store, t.admitted = store, store.Admits(t.Namespace, labels)
	t.referenced = map[reference]object.Object{}
	parts := []any{store.UID, store.Generation, t.admitted}
	for _, ref := range store.References() {
		id := t.resolve(ref.Kind, ref.Namespace, ref.Name)
		if obj, ok := state.GetKind(r, referableKinds[ref.Kind], id.key); ok {
			t.referenced[id] = obj
			parts = append(parts, ref.Field, obj.GetUID(), obj.GetResourceVersion())
		}
	}
	t.storeVersion = digest(parts...)
}

var referableKinds = map[string]object.Kind{
	"Secret":         object.KindFor[*corev1.Secret](),
	"ConfigMap":      object.KindFor[*corev1.ConfigMap](),
	"ServiceAccount": object.KindFor[*corev1.ServiceAccount](),
}

// reference identifies an object that a store refers to.
type reference struct {
	kind string
	key  state.Key
}

func (t *task) resolve(kind, namespace, name string) reference {
	return reference{kind, state.Key{Namespace: t.store.NamespaceOf(namespace, t.Namespace), Name: name}}
}

func digest(parts ...any) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%#v", parts))
	return fmt.Sprintf("%x", sum[:8])
}

// reload returns the task in a newer snapshot, or nil if a result for t would be out of date.
func (t *task) reload(r state.Reader) *task {
	e, ok := state.Get[*esapi.ExternalSecret](r, state.KeyOf(t.ExternalSecret))
	if !ok {
		return nil
	}
	if current := taskOf(r, e); current.version == t.version && current.storeVersion == t.storeVersion {
		return current
	}
	return nil
}

// ownsSecret reports whether the target holds this ExternalSecret's values.
func (t *task) ownsSecret() bool {
	return t.secret != nil && !retention.IsRetained(t.secret) &&
		t.secret.Annotations[esapi.ExternalSecretAnnotation] == t.Name
}

// isFrozen reports whether the target must not change any more.
func (t *task) isFrozen() bool {
	return t.ownsSecret() && (t.Spec.RefreshPolicy == esapi.RefreshCreatedOnce || t.Spec.Target.Immutable)
}

// interval returns the time between refreshes, or 0 if they are not periodic.
func (t *task) interval() time.Duration {
	if t.Spec.RefreshPolicy != esapi.RefreshPeriodic || t.isFrozen() || t.declared || t.TargetName() == "" {
		return 0
	}
	return t.Spec.RefreshInterval.Duration
}

// dueAt returns the time of the next refresh. The zero time means immediately.
func (t *task) dueAt() (due time.Time, scheduled bool) {
	status := &t.Status
	switch {
	case status.SyncedResourceVersion != t.version, status.StoreVersion != t.storeVersion:
		return time.Time{}, true
	case status.RetryTime != nil:
		return status.RetryTime.Time, true
	case t.Ready().Reason == esapi.ReasonSecretSynced && !t.ownsSecret():
		return time.Time{}, true
	case t.interval() == 0:
		return time.Time{}, false
	case status.RefreshTime == nil:
		return time.Time{}, true
	}
	return status.RefreshTime.Add(t.interval()), true
}

// withoutFetch returns the result of a refresh that needs no fetch. It returns false if a fetch is needed.
func (t *task) withoutFetch() (result, bool) {
	unchanged := t.ownsSecret() && t.Status.SyncedResourceVersion == t.version && t.Status.Failures == 0
	switch {
	case t.TargetName() == "":
		return result{reason: esapi.ReasonNoTarget}, true
	case t.declared:
		return result{reason: esapi.ReasonSecretDeclared}, true
	case t.owner != t.Name: // only a note, if the repository declares the kind's CustomResourceDefinition
		err := fmt.Errorf("the Secret %s is already the target of ExternalSecret %s", t.TargetName(), t.owner)
		return result{reason: esapi.ReasonSecretError, err: err}, true
	case t.isFrozen(), unchanged && t.interval() == 0:
		return result{reason: esapi.ReasonSecretSynced}, true
	}
	return result{}, false
}
