package api

import (
	"context"
	"errors"
	"iter"
	"slices"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// source provides the objects of one kind. They are either stored, or derived from stored objects on request.
type source interface {
	// get returns nil if there is no such object.
	get(view *state.Snapshot, key state.Key) object.Object
	// list yields objects by namespace and name. The error is state.ErrCompacted if the moment is too long ago.
	list(at moment, namespace string) (iter.Seq[object.Object], error)
	// changes returns the changes after a moment, at least those in the namespace. It fails like list.
	changes(after moment, namespace string) (feed, error)
}

// feed is a state.Feed, or something that behaves like one.
type feed interface {
	Next(ctx context.Context, buf []change) (int, error)
}

type change = state.Change[object.Object]

var (
	endpointsKind = object.Kind{
		GroupVersionKind: corev1.SchemeGroupVersion.WithKind("Endpoints"),
		Resource:         "endpoints",
		ShortNames:       []string{"ep"},
		Namespaced:       true,
		New:              newEndpoints,
	}
	eventsKind = object.Kind{
		GroupVersionKind: eventsv1.SchemeGroupVersion.WithKind("Event"),
		Resource:         "events",
		Namespaced:       true,
		New:              func() object.Object { return &eventsv1.Event{} },
	}
	leasesKind = object.Kind{
		GroupVersionKind: coordinationv1.SchemeGroupVersion.WithKind("Lease"),
		Resource:         "leases",
		Namespaced:       true,
		New:              func() object.Object { return &coordinationv1.Lease{} },
	}
)

// described returns the stored and the derived kinds. These have a schema.
func described(s *state.Store) []object.Kind {
	return append(served(s), endpointsKind, eventsKind, leasesKind, autoscalersV1Kind)
}

// readable returns the kinds that can be listed and watched.
func readable(s *state.Store) []object.Kind {
	return slices.Concat(described(s), absentKinds(), state.CustomKinds(s.View()))
}

// sourceOf returns the source of a readable kind.
func (a *API) sourceOf(kind object.Kind) source {
	node := object.KindFor[*corev1.Node]()
	switch kind.GroupVersionKind {
	case endpointsKind.GroupVersionKind:
		return endpointsSource{}
	case eventsKind.GroupVersionKind:
		return converted{object.KindFor[*corev1.Event](), toEventsV1}
	case autoscalersV1Kind.GroupVersionKind:
		return converted{object.KindFor[*autoscalingv2.HorizontalPodAutoscaler](), toAutoscalerV1}
	case leasesKind.GroupVersionKind:
		return leaseSource{&a.beats}
	case node.GroupVersionKind:
		return converted{node, a.beats.present}
	}
	if isAbsent(kind) {
		return absent{}
	}
	return converted{kind, func(obj object.Object) object.Object { return obj }}
}

// converted is a source with one object for each stored object, under the same key.
type converted struct {
	stored  object.Kind
	convert func(object.Object) object.Object
}

func (c converted) get(view *state.Snapshot, key state.Key) object.Object {
	if obj, ok := state.GetKind(view, c.stored, key); ok {
		return c.convert(obj)
	}
	return nil
}

func (c converted) list(at moment, namespace string) (iter.Seq[object.Object], error) {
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

func (c converted) changes(after moment, _ string) (feed, error) {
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

// moment is the state at one version. It is read from a snapshot that may be newer, by undoing the later changes.
type moment struct {
	store   *state.Store
	view    *state.Snapshot
	version state.Version
}

// momentOf returns the moment of a snapshot.
func (a *API) momentOf(view *state.Snapshot) moment { return moment{a.Store, view, view.Version} }

// momentAt returns the moment at a version that this server has reached.
func (a *API) momentAt(ctx context.Context, v state.Version) (moment, error) {
	view, err := a.Store.Wait(ctx, v) // unlike View, it returns a snapshot whose changes are all in the feeds
	return moment{a.Store, view, v}, err
}

// changes returns the changes of a stored kind after the moment.
func (m moment) changes(kind object.Kind) (feed, error) {
	_, err := state.ChangesOf(m.store, kind, m.version).Poll(nil)
	return state.ChangesOf(m.store, kind, m.version), err
}

// list yields the objects of a stored kind as they were at the moment.
func (m moment) list(kind object.Kind, namespace string) (iter.Seq[object.Object], error) {
	now := state.ListKind(m.view, kind, namespace)
	if m.version == m.view.Version {
		return now, nil
	}
	was, err := m.overwritten(kind)
	if err != nil {
		return nil, err
	}
	var objs []object.Object
	for obj := range now {
		if _, changed := was[state.KeyOf(obj)]; !changed {
			objs = append(objs, obj)
		}
	}
	for key, obj := range was {
		if obj != nil && (namespace == "" || key.Namespace == namespace) {
			objs = append(objs, obj)
		}
	}
	slices.SortFunc(objs, func(a, b object.Object) int { return state.KeyOf(a).Compare(state.KeyOf(b)) })
	return slices.Values(objs), nil
}

// overwritten returns the objects that have changed since the moment, as they were then: nil if they did not exist.
func (m moment) overwritten(kind object.Kind) (map[state.Key]object.Object, error) {
	was := map[state.Key]object.Object{}
	later, buf := state.ChangesOf(m.store, kind, m.version), make([]change, watchBatch)
	for {
		n, err := later.Poll(buf)
		if n == 0 || buf[0].Version > m.view.Version {
			return was, err
		}
		for _, c := range buf[:n] {
			key := keyOfChange(c)
			if _, seen := was[key]; !seen {
				was[key] = c.Old
			}
		}
	}
}

func keyOfChange(c change) state.Key {
	if c.New != nil {
		return state.KeyOf(c.New)
	}
	return state.KeyOf(c.Old)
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
	if *b = (*b)[n:]; len(*b) == 0 {
		*b = nil // frees the objects
	}
	return n, nil
}

// orTooOld replaces state.ErrCompacted with the error that tells a client to list again.
func orTooOld(err error, v state.Version) error {
	if errors.Is(err, state.ErrCompacted) {
		return tooOld(v)
	}
	return err
}
