package api

import (
	"net/http"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// Trace says where an object comes from. It is the answer to GET /mainstay/v1/trace?kind=&namespace=&name=.
type Trace struct {
	// Commit is the commit that last changed the last object in Chain. Path and Line locate the object in that commit.
	// All four fields are empty if the repository does not declare the object.
	Commit string `json:"commit,omitempty"`
	Author string `json:"author,omitempty"`
	Path   string `json:"path,omitempty"`
	Line   int    `json:"line,omitempty"`
	// MovedTo is where the object is declared now, if it has moved since.
	MovedTo *TracePlace `json:"movedTo,omitempty"`
	// Chain leads from the object through its owners to the declared one.
	Chain []TraceLink `json:"chain"`
}

// TracePlace is the first line of a manifest.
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

const tracePath = mainstayPrefix + "trace"

// maxChain limits the length of a Chain, since owner references may form a cycle.
const maxChain = 8

// declared reports whether the object comes from a file in the repository.
func (t Trace) declared() bool { return t.Path != "" }

// now returns where the object is declared now.
func (t Trace) now() TracePlace {
	if t.MovedTo != nil {
		return *t.MovedTo
	}
	return TracePlace{t.Path, t.Line}
}

// traceOf follows an object's owners until it finds one that is declared.
func traceOf(view state.Reader, obj object.Object) (t Trace) {
	for len(t.Chain) < maxChain {
		k := object.KindOf(obj)
		t.Chain = append(t.Chain, TraceLink{k.Kind, obj.GetNamespace(), obj.GetName()})
		key := state.Key{Namespace: obj.GetNamespace(), Name: object.SourceName(k, obj.GetName())}
		if src, ok := state.Get[*object.Source](view, key); ok {
			t.Commit, t.Author = src.Spec.Commit, src.Spec.Author
			t.Path, t.Line = src.ChangedAt()
			if now := (TracePlace{src.Spec.Path, src.Spec.Line}); now != t.now() {
				t.MovedTo = &now
			}
			return t
		}
		cause, ok := causeOf(view, obj)
		if !ok {
			return t
		}
		obj = cause
	}
	return t
}

// causeOf returns the reason for an object's existence: its controller, an EndpointSlice's Service or an Event's
// subject.
func causeOf(view state.Reader, obj object.Object) (object.Object, bool) {
	switch o := obj.(type) {
	case *corev1.Event:
		ref := o.InvolvedObject
		return find(view, ref.APIVersion, ref.Kind, state.Key{Namespace: ref.Namespace, Name: ref.Name})
	case *discoveryv1.EndpointSlice:
		service := o.Labels[discoveryv1.LabelServiceName]
		return find(view, "v1", "Service", state.Key{Namespace: o.Namespace, Name: service})
	}
	ref := metav1.GetControllerOf(obj)
	if ref == nil {
		return nil, false
	}
	return find(view, ref.APIVersion, ref.Kind, state.Key{Namespace: obj.GetNamespace(), Name: ref.Name})
}

func find(view state.Reader, apiVersion, kind string, key state.Key) (object.Object, bool) {
	k, ok := object.ByGVK(schema.FromAPIVersionAndKind(apiVersion, kind))
	if !ok || !state.Has(view, k) {
		return nil, false
	}
	if !k.Namespaced {
		key.Namespace = ""
	}
	return state.GetKind(view, k, key)
}

// trace serves GET /mainstay/v1/trace.
func (a *API) trace(w http.ResponseWriter, r *http.Request) error {
	query := r.URL.Query()
	kind, ok := anyKindNamed(a.Store.View(), query.Get("kind"))
	if !ok {
		kind = object.Kind{Resource: strings.ToLower(query.Get("kind")), Namespaced: true}
	}
	if err := a.authorize(r, getting(kind, query.Get("namespace"), query.Get("name"))); err != nil {
		return err
	}
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return methodNotAllowed("traces are only read")
	}
	if !ok {
		return apierrors.NewBadRequest("kind " + query.Get("kind") + " is not known")
	}
	view, err := a.consistent(r.Context())
	if err != nil {
		return err
	}
	key := state.Key{Namespace: query.Get("namespace"), Name: query.Get("name")}
	if !kind.Namespaced {
		key.Namespace = ""
	}
	sight := a.sightFor(r, kind, getting(kind, key.Namespace, key.Name))
	obj, _ := state.GetKind(view, kind, key) // nil if there is none
	if sight.see(obj) == nil {
		return apierrors.NewNotFound(kind.GroupResource(), key.Name)
	}
	sight.record(obj)
	writeJSON(w, http.StatusOK, a.readablePart(r, traceOf(view, obj)))
	return nil
}

// readablePart cuts a trace before the first owner that the caller may not read, as if that owner did not exist.
func (a *API) readablePart(r *http.Request, t Trace) Trace {
	for i, link := range t.Chain {
		kind, _ := object.ByName(link.Kind) // only a rule for all resources matches an unknown kind
		if i > 0 && !a.ticketOf(r).may(getting(kind, link.Namespace, link.Name)) {
			return Trace{Chain: t.Chain[:i]}
		}
	}
	return t
}
