package load

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/mainstay-cluster/mainstay/gitsync/load/decode"
	"github.com/mainstay-cluster/mainstay/gitsync/load/remote"
	"github.com/mainstay-cluster/mainstay/gitsync/load/source"
)

// index holds the objects that sources may look up in one round. It is not modified during that round.
type index struct {
	objects map[source.ID]indexed
	kinds   map[kindKey][]source.ID // sorted
	// unseal returns the Secret of a SealedSecret.
	unseal func(decode.Located) *decode.Declaration
}

type kindKey struct{ group, kind string }

// indexed is an object and the manifest that declares it.
type indexed struct {
	decode.Located
	manifest *decode.Manifest
}

// isSame reports whether both are the same declaration. Zero values stand for a missing object.
func (a indexed) isSame(b indexed) bool {
	if a.Declaration == nil || b.Declaration == nil {
		return a.Declaration == b.Declaration
	}
	return a.Value() == b.Value() && a.Path == b.Path && a.LinesBefore == b.LinesBefore
}

// add adds the objects of a manifest. Of two with the same ID, the first stays.
func (x *index) add(m *decode.Manifest, at decode.Located) {
	for _, d := range m.Locate(nil, at) {
		if d.SealedSecret() != nil {
			d.Declaration = x.unseal(d)
		}
		if d.Value() == nil {
			continue
		}
		if id := d.SourceID(); x.objects[id].Declaration == nil {
			x.objects[id] = indexed{d, m}
			x.kinds[kindKey{id.Group, id.Kind}] = append(x.kinds[kindKey{id.Group, id.Kind}], id)
		}
	}
}

func (x *index) sort() {
	for _, ids := range x.kinds {
		slices.SortFunc(ids, source.ID.Compare)
	}
}

// lookups implements source.Index for one object's expansion. It records what the expansion depends on.
type lookups struct {
	index       *index
	credentials func(context.Context, indexed) map[string][]byte

	mu    sync.Mutex
	found map[source.ID]indexed   // guarded by mu, like lists
	lists map[kindKey][]source.ID // the results of All
}

func newLookups(x *index, credentials func(context.Context, indexed) map[string][]byte) *lookups {
	return &lookups{
		index:       x,
		credentials: credentials,
		found:       map[source.ID]indexed{},
		lists:       map[kindKey][]source.ID{},
	}
}

func (l *lookups) get(id source.ID) indexed {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.found[id] = l.index.objects[id]
	return l.found[id]
}

func (l *lookups) Find(id source.ID) *source.Object {
	if d := l.get(id); d.Declaration != nil {
		return d.SourceObject()
	}
	return nil
}

func (l *lookups) All(group, kind string) (all []*source.Object) {
	ids := l.index.kinds[kindKey{group, kind}]
	for _, id := range ids {
		all = append(all, l.Find(id))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lists[kindKey{group, kind}] = ids
	return all
}

func (l *lookups) Credentials(namespace, name string) *remote.Secret {
	d := l.get(source.ID{Kind: "Secret", Namespace: namespace, Name: name})
	data := func(ctx context.Context) map[string][]byte {
		if d.Declaration == nil {
			return nil
		}
		return l.credentials(ctx, d)
	}
	return &remote.Secret{Namespace: namespace, Name: name, Data: data}
}

// holdIn reports whether all lookups have the same results in another index.
func (l *lookups) holdIn(x *index) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, d := range l.found {
		if !d.isSame(x.objects[id]) {
			return false
		}
	}
	return !slices.ContainsFunc(slices.Collect(maps.Keys(l.lists)), func(kind kindKey) bool {
		return !slices.Equal(l.lists[kind], x.kinds[kind])
	})
}
