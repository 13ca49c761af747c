// Package overview computes the views of the web UI. Its functions are pure. They read only through a Viewer, so their
// results contain nothing that the user may not see. All health comes from package health. Start at Viewer.Home.
package overview

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// Permissions says what one user may read.
type Permissions struct {
	// Allows reports whether the user may do something with a resource in a namespace, or in the whole cluster if
	// namespace is "".
	Allows func(verb, group, resource, namespace string) bool
	// Redact returns the part of a listed object that the user may see, or nil.
	Redact func(kind object.Kind, obj object.Object) object.Object
	Health health.Filter
}

// Viewer is the cluster at one moment, as one user sees it.
type Viewer struct {
	Permissions
	View   *state.Snapshot
	Checks *health.Checks
	Report health.Report // the user's report of Checks
	Now    time.Time
}

func (p *Permissions) mayList(kind object.Kind, namespace string) bool {
	return p.Allows("list", kind.Group, kind.Resource, namespace)
}

// visible returns the part of an object that the user may see, or nil.
func (v *Viewer) visible(kind object.Kind, obj object.Object) object.Object {
	if !v.mayList(kind, "") && !v.mayList(kind, obj.GetNamespace()) {
		return nil
	}
	return v.Redact(kind, obj)
}

// visibleOf yields what the user may see of some objects of a kind.
func visibleOf[T object.Object](v *Viewer, kind object.Kind, objects iter.Seq[T]) iter.Seq[T] {
	return func(yield func(T) bool) {
		for obj := range objects {
			if seen := v.visible(kind, obj); seen != nil && !yield(seen.(T)) {
				return
			}
		}
	}
}

// list yields the visible objects of an application, or of the whole cluster if app is "".
func list[T object.Object](v *Viewer, app string) iter.Seq[T] {
	return visibleOf(v, object.KindFor[T](), inApplication(v, app, state.List[T](v.View, namespaceOf(app))))
}

func listBy[T object.Object](v *Viewer, index state.Index[T], value string) iter.Seq[T] {
	return visibleOf(v, object.KindFor[T](), state.ListBy(v.View, index, value))
}

// get returns an object, or false if it is hidden or does not exist.
func get[T object.Object](v *Viewer, namespace, name string) (found T, ok bool) {
	if obj, exists := state.Get[T](v.View, state.Key{Namespace: namespace, Name: name}); exists {
		found, ok = v.visible(object.KindFor[T](), obj).(T)
	}
	return found, ok
}

// Item is an object with its health.
type Item struct {
	health.Ref
	State   health.State `json:"state,omitempty"`  // "" if the user may not see it
	Status  string       `json:"status,omitempty"` // a few words, such as "2/3 ready"
	Cause   string       `json:"cause,omitempty"`  // why it is not Healthy
	Since   time.Time    `json:"since,omitzero"`
	Finding string       `json:"finding,omitempty"` // the ID of the finding that it belongs to
	Log     *health.Log  `json:"log,omitempty"`

	Compose *composeview.Part `json:"compose,omitempty"` // the service or volume that it belongs to
}

// itemOf returns the health of a subject that the user may see.
func (v *Viewer) itemOf(subject health.Ref) Item {
	item := Item{Ref: subject, State: health.Healthy}
	if f, ok := v.Checks.Explain(subject, v.Health); ok {
		item.State, item.Since = f.State, f.Since
		item.Cause, item.Log = f.Cause, f.Log
		item.Finding = f.ID
	}
	return item
}

func (i Item) item() Item { return i }

// row is a type that embeds an Item.
type row interface{ item() Item }

// compareUrgency orders states from the worst to the best. Suspended is last, because it needs no attention.
func compareUrgency(a, b health.State) int {
	if a == health.Suspended && b == health.Healthy || a == health.Healthy && b == health.Suspended {
		return a.Compare(b)
	}
	return b.Compare(a)
}

// maxRows limits the lists of a view. A user narrows a longer list down to one application.
const maxRows = 2000

// List is the first items of a list, and the number of the others.
type List[T any] struct {
	Items   []T `json:"items"`
	Omitted int `json:"omitted,omitempty"`
}

func firstOf[T any](items []T, limit int) List[T] {
	n := min(len(items), limit)
	return List[T]{Items: append([]T{}, items[:n]...), Omitted: len(items) - n}
}

// worstOf returns the rows that need attention most.
func worstOf[T row](rows []T, limit int) List[T] {
	slices.SortFunc(rows, func(a, b T) int {
		return cmp.Or(compareUrgency(a.item().State, b.item().State), a.item().Compare(b.item().Ref))
	})
	return firstOf(rows, limit)
}
