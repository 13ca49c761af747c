package plan

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/object/retention"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// retentionCache decides which of the objects that one plan deletes must be retained because Pods still need them. It
// caches the dependencies of each namespace. The cache cannot become stale, because a plan writes all Pods and
// workloads before it deletes a retainable object.
type retentionCache map[string]tables.Dependencies

// mustRetain reports whether an object that the repository has removed must stay for now.
func (cache retentionCache) mustRetain(r state.Reader, obj object.Object) bool {
	if !retention.IsRetainable(obj) || tables.Level(r) < retention.RetainedLevel {
		return false
	}
	if _, isService := obj.(*corev1.Service); isService && tables.Level(r) < object.StopOrderLevel {
		return false
	}
	namespace := obj.GetNamespace()
	if cache[namespace] == nil {
		cache[namespace] = tables.DependenciesOf(r, namespace)
	}
	return cache[namespace].Requires(obj)
}

// isReplaceable reports whether a new declaration overwrites a live object: one that is retained, or a Secret that an
// ExternalSecret or a Certificate has created.
func isReplaceable(live object.Object) bool {
	return retention.IsRetained(live) && retention.IsRetainable(live) || esapi.IsFetched(live) || certapi.IsIssued(live)
}

// retainedObject returns the replaceable object with the same kind and name as a declared object, or nil.
func retainedObject(r state.Reader, declared object.Object) object.Object {
	if !retention.IsRetainable(declared) {
		return nil
	}
	live, exists := state.GetKind(r, object.KindOf(declared), state.KeyOf(declared))
	if !exists || !isReplaceable(live) {
		return nil
	}
	return live
}
