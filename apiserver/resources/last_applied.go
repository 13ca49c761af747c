package resources

import (
	"net/http"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/catalog"
	"github.com/mainstay-cluster/mainstay/apiserver/provenance"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
)

func isKubectlDiff(r *http.Request) bool { return r.Header.Get("Kubectl-Command") == "kubectl diff" }

// WithLastApplied sets an object's last-applied-configuration annotation to its manifest if the client is `kubectl
// diff`. Without the annotation, kubectl would not notice the fields that a manifest drops. Other clients, and Secrets,
// get no annotation.
func WithLastApplied(r *http.Request, view *state.Snapshot, kind object.Kind, obj object.Object) object.Object {
	if !isKubectlDiff(r) || kind.Redact != nil {
		return obj
	}
	declared, ok := provenance.ActiveManifest(view, kind, state.KeyOf(obj))
	if !ok {
		return obj
	}
	return object.WithAnnotation(obj, corev1.LastAppliedConfigAnnotation, string(declared))
}

// lookup returns the object that a request names, or nil. `kubectl diff` gets the object in the same format as the
// result of its dry run, so that heartbeats do not show as differences.
func (h *Handler) lookup(view *state.Snapshot, q readRequest) object.Object {
	if !h.SupportsDryRun || !isKubectlDiff(q.r) || !q.kind.Declarable {
		obj := h.sourceOf(q.kind).get(view, q.key)
		if obj != nil && catalog.IsAutoscalerV1(q.kind) {
			return WithLastApplied(q.r, view, q.kind, obj)
		}
		return obj
	}
	if obj, ok := state.GetKind(view, q.kind, q.key); ok {
		encrypted := provenance.EncryptedFields(view, q.kind, q.key)
		return WithLastApplied(q.r, view, q.kind, plan.Hide(obj, encrypted, encrypted))
	}
	return nil
}
