package load

import (
	"context"
	"slices"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// index holds the objects that sources may look up in one round. It is not modified during that round.
type index struct {
	declared    []indexed        // in the order of their files; an ID may repeat
	crds        []decode.Located // the CustomResourceDefinitions
	definitions definitions
	middlewares []string // the names of Traefik's in the namespace default, which labels call NAME@file
	// unseal returns the Secret of a SealedSecret.
	unseal func(decode.Located) *decode.Declaration

	once    sync.Once // fills the maps for the first lookup: a tree without Flux and Argo CD has none
	objects map[source.ID]indexed
	kinds   map[kindKey][]source.ID // sorted

	manifests []indexed // the arguments of add
	allOnce   sync.Once // fills all for the first lookup of a chart, which may ask for any kind
	all       map[schema.GroupKind][]indexed
}

// kindKey selects the objects of a kind. If label is not "", they must have a label with that key.
type kindKey struct{ group, kind, label string }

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
	hasSameContent := a.Declaration == b.Declaration || a.Value() != nil && a.Value() == b.Value()
	return hasSameContent && a.Path == b.Path && a.LinesBefore == b.LinesBefore
}

// add adds the objects of a manifest.
func (x *index) add(m *decode.Manifest, at decode.Located) {
	x.manifests = append(x.manifests, indexed{at, m})
	for _, d := range x.locate(m, at) {
		if _, ok := d.Object.(*object.Definition); ok {
			x.crds = append(x.crds, d)
		}
		if id := d.SourceID(); id.Kind == "Middleware" && id.Namespace == metav1.NamespaceDefault {
			x.middlewares = append(x.middlewares, id.Name)
		}
		if d.Value() != nil {
			x.declared = append(x.declared, indexed{d, m})
		}
	}
}

// locate returns the objects of a manifest, with the Secret of each SealedSecret in its place.
func (x *index) locate(m *decode.Manifest, at decode.Located) []decode.Located {
	all := m.Locate(nil, at)
	for i, d := range all {
		if d.Converted() != nil {
			all[i].Declaration = x.unseal(d)
		}
	}
	return all
}

// find returns the first object with an ID, or the zero value.
func (x *index) find(id source.ID) indexed {
	x.once.Do(x.fill)
	return x.objects[id]
}

// ofKind returns the sorted IDs that a key selects.
func (x *index) ofKind(key kindKey) []source.ID {
	x.once.Do(x.fill)
	return x.kinds[key]
}

func (x *index) fill() {
	x.objects = make(map[source.ID]indexed, len(x.declared))
	x.kinds = map[kindKey][]source.ID{}
	for _, d := range x.declared {
		if id := d.SourceID(); x.objects[id].Declaration == nil {
			x.objects[id] = d
			x.list(id, d.Object.GetLabels())
		}
	}
	for _, ids := range x.kinds {
		slices.SortFunc(ids, source.ID.Compare)
	}
}

func (x *index) list(id source.ID, labels map[string]string) {
	key := kindKey{group: id.Group, kind: id.Kind}
	x.kinds[key] = append(x.kinds[key], id)
	for label := range labels {
		key.label = label
		if label != "" {
			x.kinds[key] = append(x.kinds[key], id)
		}
	}
}

// lookups implements source.Index for one object's expansion. It records what the expansion depends on.
type lookups struct {
	index       *index
	credentials func(context.Context, indexed) map[string][]byte

	mu       sync.Mutex
	found    map[source.ID]indexed    // guarded by mu, like lists
	lists    map[kindKey][]source.ID  // the results of Labeled
	versions map[string][]string      // the results of apiVersions
	matches  map[chartQuery][]indexed // the results of answer
}

func newLookups(x *index, credentials func(context.Context, indexed) map[string][]byte) *lookups {
	return &lookups{
		index:       x,
		credentials: credentials,
		found:       map[source.ID]indexed{},
		lists:       map[kindKey][]source.ID{},
		versions:    map[string][]string{},
		matches:     map[chartQuery][]indexed{},
	}
}

func (l *lookups) get(id source.ID) indexed {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.found[id] = l.index.find(id)
	return l.found[id]
}

func (l *lookups) Find(id source.ID) *source.Object {
	if d := l.get(id); d.Declaration != nil {
		return d.SourceObject()
	}
	return nil
}

func (l *lookups) All(group, kind string) []*source.Object { return l.Labeled(group, kind, "") }

func (l *lookups) Labeled(group, kind, label string) (all []*source.Object) {
	key := kindKey{group, kind, label}
	ids := l.index.ofKind(key)
	for _, id := range ids {
		all = append(all, l.Find(id))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lists[key] = ids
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

// apiVersions implements source.Scope.APIVersions.
func (l *lookups) apiVersions(release string) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.versions[release] = l.index.definitions.visibleTo(release)
	return l.versions[release]
}

// holdIn reports whether all lookups have the same results in another index.
func (l *lookups) holdIn(x *index) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, d := range l.found {
		if !d.isSame(x.find(id)) {
			return false
		}
	}
	for release, versions := range l.versions {
		if !slices.Equal(versions, x.definitions.visibleTo(release)) {
			return false
		}
	}
	for q, matches := range l.matches {
		if !slices.EqualFunc(matches, x.match(q), indexed.isSame) {
			return false
		}
	}
	for kind, ids := range l.lists {
		if !slices.Equal(ids, x.ofKind(kind)) {
			return false
		}
	}
	return true
}
