// Package provenance finds where an object comes from: its owners, and the commit, file, line and manifest that
// declare it. Start at TraceOf.
package provenance

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/catalog"
	"github.com/mainstay-cluster/mainstay/apiserver/replica"
	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Handler serves traces. Safe for concurrent use.
type Handler struct {
	Store   *state.Store
	Replica *replica.Replica
	Authz   *auth.Authorizer
}

// Trace says where an object comes from. It is the response to GET /mainstay/v1/trace?kind=&namespace=&name=.
type Trace struct {
	// Commit is the commit that last changed the last object in Chain. Path and Line locate the object in that commit.
	// All four fields are empty if the repository does not declare the object. For a Pod, and for anything else that
	// has a copy of a Pod template, Commit is the commit that created the template. If that commit is unknown, Commit
	// is empty.
	Commit string `json:"commit,omitempty"`
	Author string `json:"author,omitempty"`
	Path   string `json:"path,omitempty"`
	Line   int    `json:"line,omitempty"`
	// Latest is the commit that last changed the last object in Chain, if that differs from Commit.
	Latest string `json:"latest,omitempty"`
	// MovedTo is where the object is declared now, if it has moved since.
	MovedTo *TracePlace `json:"movedTo,omitempty"`
	// Chain leads from the object through its owners to the declared object.
	Chain []TraceLink `json:"chain"`

	objects []object.Object // the objects in Chain
	source  *object.Source  // nil if no object in Chain is declared
}

// TracePlace is the file and line where a manifest starts.
type TracePlace struct {
	Path string `json:"path"`
	Line int    `json:"line"`
}

// TraceLink is one object in a Chain.
type TraceLink struct {
	Kind      string `json:"kind"`
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name"`
}

// TracePath is where Handler is served.
const TracePath = request.MainstayPrefix + "trace"

// maxChainLength limits the length of a Chain, since owner references may form a cycle.
const maxChainLength = 8

// IsDeclared reports whether the object comes from a file in the repository.
func (t Trace) IsDeclared() bool { return t.Path != "" }

// CurrentPlace returns where the object is declared now.
func (t Trace) CurrentPlace() TracePlace {
	if t.MovedTo != nil {
		return *t.MovedTo
	}
	return TracePlace{t.Path, t.Line}
}

// TraceOf follows an object's owners until it finds a declared object.
func TraceOf(view state.Reader, obj object.Object) (t Trace) {
	for len(t.Chain) < maxChainLength {
		k := object.KindOf(obj)
		t.Chain = append(t.Chain, TraceLink{k.Kind, obj.GetNamespace(), obj.GetName()})
		t.objects = append(t.objects, obj)
		if src := tables.Source(view, k, state.KeyOf(obj)); src != nil {
			t.source = src
			t.Commit, t.Author = src.Spec.Commit, src.Spec.Author
			t.Path, t.Line = src.ChangedAt()
			if current := (TracePlace{src.Spec.Path, src.Spec.Line}); current != t.CurrentPlace() {
				t.MovedTo = &current
			}
			return t
		}
		parent, ok := parentOf(view, obj)
		if !ok {
			return t
		}
		obj = parent
	}
	return t
}

// toTemplate returns a trace that ends at the commit which created the object's Pod template. If the object has no Pod
// template, it returns t.
func (t Trace) toTemplate(view state.Reader) Trace {
	chain := t.objects
	if _, isEvent := chain[0].(*corev1.Event); isEvent {
		chain = chain[1:]
	}
	if t.source == nil {
		return t
	}
	revisions := state.ListBy(view, tables.RevisionsByOwner, string(chain[len(chain)-1].GetUID()))
	origin, ok := t.source.TemplateOriginOf(chain, slices.Collect(revisions))
	if !ok || origin.Commit == t.Commit {
		return t
	}
	current := t.CurrentPlace()
	t.Latest, t.MovedTo = t.Commit, nil
	t.Commit, t.Author = origin.Commit, origin.Author
	t.Path, t.Line = cmp.Or(origin.Path, current.Path), cmp.Or(origin.Line, current.Line)
	if current != t.CurrentPlace() {
		t.MovedTo = &current
	}
	return t
}

// parentOf returns the next object in a trace: an object's controller, an EndpointSlice's Service or an Event's
// involved object.
func parentOf(view state.Reader, obj object.Object) (object.Object, bool) {
	switch o := obj.(type) {
	case *corev1.Event:
		ref := o.InvolvedObject
		return getByGVK(view, ref.APIVersion, ref.Kind, state.Key{Namespace: ref.Namespace, Name: ref.Name})
	case *discoveryv1.EndpointSlice:
		if catalog.IsControlledByKind(o, catalog.EndpointsKind.Kind) {
			break
		}
		service := o.Labels[discoveryv1.LabelServiceName]
		return getByGVK(view, "v1", "Service", state.Key{Namespace: o.Namespace, Name: service})
	}
	ref := metav1.GetControllerOf(obj)
	if ref == nil {
		return nil, false
	}
	return getByGVK(view, ref.APIVersion, ref.Kind, state.Key{Namespace: obj.GetNamespace(), Name: ref.Name})
}

func getByGVK(view state.Reader, apiVersion, kind string, key state.Key) (object.Object, bool) {
	k, ok := object.ByGVK(schema.FromAPIVersionAndKind(apiVersion, kind))
	if !ok || !state.HasKind(view, k) {
		return nil, false
	}
	if !k.Namespaced {
		key.Namespace = ""
	}
	return state.GetKind(view, k, key)
}

// Serve serves GET /mainstay/v1/trace.
func (h *Handler) Serve(w http.ResponseWriter, r *http.Request) error {
	query := r.URL.Query()
	kind, ok := catalog.ByName(h.Store.View(), query.Get("kind"))
	if !ok {
		kind = object.Kind{Resource: strings.ToLower(query.Get("kind")), Namespaced: true}
	}
	if err := h.Authz.Authorize(r, auth.AccessToGet(kind, query.Get("namespace"), query.Get("name"))); err != nil {
		return err
	}
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return respond.MethodNotAllowed("traces are read-only")
	}
	if !ok {
		return apierrors.NewBadRequest("kind " + query.Get("kind") + " is not known")
	}
	view, err := h.Replica.Consistent(r.Context())
	if err != nil {
		return err
	}
	key := state.Key{Namespace: query.Get("namespace"), Name: query.Get("name")}
	if !kind.Namespaced {
		key.Namespace = ""
	}
	visibility := auth.VisibilityFor(r, kind, auth.AccessToGet(kind, key.Namespace, key.Name))
	obj, _ := state.GetKind(view, kind, key) // nil if there is none
	if visibility.Apply(obj) == nil {
		return apierrors.NewNotFound(kind.GroupResource(), key.Name)
	}
	visibility.AuditSecrets(obj)
	respond.JSON(w, http.StatusOK, ReadablePart(r, TraceOf(view, obj).toTemplate(view)))
	return nil
}

// ReadablePart cuts a trace before the first owner that the caller may not read, as if that owner did not exist.
func ReadablePart(r *http.Request, t Trace) Trace {
	for i, link := range t.Chain {
		kind, _ := object.ByName(link.Kind) // only a rule for all resources matches an unknown kind
		if i > 0 && !auth.AuthzOf(r).Allows(auth.AccessToGet(kind, link.Namespace, link.Name)) {
			return Trace{Chain: t.Chain[:i]}
		}
	}
	return t
}
