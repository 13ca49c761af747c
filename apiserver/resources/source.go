package resources

import (
	"cmp"
	"context"
	"iter"
	"slices"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/catalog"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// source provides the objects of one kind. They are either stored, or derived from stored objects on request.
type source interface {
	// get returns nil if there is no such object.
	get(view *state.Snapshot, key state.Key) object.Object
	// list yields objects by namespace and name. The error is state.ErrCompacted if the version is too old.
	list(at versionedView, namespace string) (iter.Seq[object.Object], error)
	// changes returns the changes after a version, at least those in the namespace. It fails like list.
	changes(after versionedView, namespace string) (feed, error)
}

// feed is a state.Feed, or something that behaves like one.
type feed interface {
	Next(ctx context.Context, buf []change) (int, error)
}

type change = state.Change[object.Object]

// sourceOf returns the source of a readable kind.
func (h *Handler) sourceOf(kind object.Kind) source {
	node := object.KindFor[*corev1.Node]()
	switch kind.GroupVersionKind {
	case catalog.EndpointsKind.GroupVersionKind:
		return endpointsSource{}
	case catalog.EventsV1Kind.GroupVersionKind:
		return convertedSource{object.KindFor[*corev1.Event](), catalog.ToEventsV1}
	case catalog.AutoscalerV1Kind.GroupVersionKind:
		return convertedSource{object.KindFor[*autoscalingv2.HorizontalPodAutoscaler](), catalog.ToAutoscalerV1}
	case catalog.LeaseKind.GroupVersionKind:
		return leaseSource{h.Heartbeats}
	case node.GroupVersionKind:
		return convertedSource{node, h.Heartbeats.withHeartbeat}
	}
	if catalog.IsAbsent(kind) {
		return emptySource{}
	}
	return convertedSource{kind, func(obj object.Object) object.Object { return obj }}
}

// convertedSource is a source with one object for each stored object, under the same key.
type convertedSource struct {
	stored  object.Kind
	convert func(object.Object) object.Object
}

func (c convertedSource) get(view *state.Snapshot, key state.Key) object.Object {
	if obj, ok := state.GetKind(view, c.stored, key); ok {
		return c.convert(obj)
	}
	return nil
}

func (c convertedSource) list(at versionedView, namespace string) (iter.Seq[object.Object], error) {
	stored, err := at.list(c.stored, namespace)
	if err != nil {
		return nil, err
	}
	return func(yield func(object.Object) bool) {
		for obj := range stored {
			if !yield(c.convert(obj)) {
				return
			}
		}
	}, nil
}

func (c convertedSource) changes(after versionedView, _ string) (feed, error) {
	stored, err := after.changes(c.stored)
	return convertedFeed{stored, c.convert}, err
}

type convertedFeed struct {
	stored  feed
	convert func(object.Object) object.Object
}

// Next implements feed.
func (f convertedFeed) Next(ctx context.Context, buf []change) (int, error) {
	n, err := f.stored.Next(ctx, buf)
	for i, c := range buf[:n] {
		if c.Old != nil {
			buf[i].Old = f.convert(c.Old)
		}
		if c.New != nil {
			buf[i].New = f.convert(c.New)
		}
	}
	return n, err
}

// versionedView is the store at one version. It is read from a snapshot that may be newer, by undoing the later
// changes.
type versionedView struct {
	store   *state.Store
	view    *state.Snapshot
	version state.Version
}

// viewOf returns the view of a snapshot.
func (h *Handler) viewOf(view *state.Snapshot) versionedView {
	return versionedView{h.Store, view, view.Version}
}

// viewAtVersion returns the view at a version that this server has reached.
func (h *Handler) viewAtVersion(ctx context.Context, v state.Version) (versionedView, error) {
	view, err := h.Store.Wait(ctx, v) // unlike View, it returns a snapshot whose changes are all in the feeds
	return versionedView{h.Store, view, v}, err
}

// changes returns the changes of a stored kind after the view's version.
func (v versionedView) changes(kind object.Kind) (feed, error) {
	_, err := state.ChangesOf(v.store, kind, v.version).Poll(nil)
	return state.ChangesOf(v.store, kind, v.version), err
}

// list yields the objects of a stored kind as they were at the view's version.
func (v versionedView) list(kind object.Kind, namespace string) (iter.Seq[object.Object], error) {
	current := state.ListKind(v.view, kind, namespace)
	if v.version == v.view.Version {
		return current, nil
	}
	previous, err := v.previousObjects(kind)
	if err != nil {
		return nil, err
	}
	var objs []object.Object
	for obj := range current {
		if _, changed := previous[state.KeyOf(obj)]; !changed {
			objs = append(objs, obj)
		}
	}
	for key, obj := range previous {
		if obj != nil && (namespace == "" || key.Namespace == namespace) {
			objs = append(objs, obj)
		}
	}
	slices.SortFunc(objs, func(a, b object.Object) int { return state.KeyOf(a).Compare(state.KeyOf(b)) })
	return slices.Values(objs), nil
}

// previousObjects returns the objects that have changed since the view's version, as they were at that version. An
// object that did not exist then maps to nil.
func (v versionedView) previousObjects(kind object.Kind) (map[state.Key]object.Object, error) {
	previous := map[state.Key]object.Object{}
	later, buf := state.ChangesOf(v.store, kind, v.version), make([]change, watchBatchSize)
	for {
		n, err := later.Poll(buf)
		if n == 0 || buf[0].Version > v.view.Version {
			return previous, err
		}
		for _, c := range buf[:n] {
			key := state.KeyOf(cmp.Or(c.New, c.Old))
			if _, seen := previous[key]; !seen {
				previous[key] = c.Old
			}
		}
	}
}

// backlog holds changes that a feed has derived but not returned yet.
type backlog []change

// next returns changes as feed.Next does. While there are none, it calls fill, which may block.
func (b *backlog) next(buf []change, fill func() error) (int, error) {
	for len(*b) == 0 {
		if err := fill(); err != nil {
			return 0, err
		}
	}
	n := copy(buf, *b)
	*b = (*b)[n:]
	if len(*b) == 0 {
		*b = nil // frees the objects
	}
	return n, nil
}
