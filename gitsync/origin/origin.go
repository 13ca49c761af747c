// Package origin is the Git repository that a cluster hosts itself. Its references and packs are objects in the store,
// so every server has a full copy, and a push is as durable as any other write. The package implements no protocol and
// does not decide what may be pushed. Start at Origin.Open to read, and at Repository.Prepare to write.
package origin

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/cache"
	"github.com/go-git/go-git/v5/plumbing/format/packfile"
	"github.com/go-git/go-git/v5/plumbing/storer"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// objectCache is the size of the cache for unpacked objects, which deltas need as their bases.
const objectCache = 16 * cache.MiByte

// Origin gives access to the repository in a store. Create one with New. It is safe for concurrent use.
type Origin struct {
	Store    *state.Store
	cache    cache.Object
	maxBytes int64 // MaxBytes, or less in tests

	mu    sync.Mutex
	packs map[string]*pack // the packs indexed so far, by name; guarded by mu
}

// New returns the Origin of a store.
func New(store *state.Store) *Origin {
	return &Origin{
		Store:    store,
		cache:    cache.NewObjectLRU(objectCache),
		maxBytes: MaxBytes,
		packs:    map[string]*pack{},
	}
}

// Repository is a snapshot of the repository, taken by Open. It implements go-git's object storage and is safe for
// concurrent use.
type Repository struct {
	Head       plumbing.ReferenceName // the branch that clones check out; "" until something is pushed
	References map[plumbing.ReferenceName]plumbing.Hash

	cache    cache.Object
	maxBytes int64 // as in Origin
	packs    []*pack

	mu      sync.Mutex
	readers []*packfile.Packfile // one for each pack; guarded by mu
}

// Open returns the repository as it is now.
func (o *Origin) Open() (*Repository, error) {
	view := o.Store.View()
	r := &Repository{
		References: map[plumbing.ReferenceName]plumbing.Hash{},
		cache:      o.cache,
		maxBytes:   o.maxBytes,
	}
	for ref := range state.List[*object.GitReference](view, "") {
		if ref.Name == plumbing.HEAD.String() {
			r.Head = plumbing.ReferenceName(ref.Spec.Target)
			continue
		}
		r.References[plumbing.ReferenceName(ref.Name)] = plumbing.NewHash(ref.Spec.Hash)
	}
	packs, err := o.indexed(packsOf(view))
	if err != nil {
		return nil, fmt.Errorf("read the cluster's own repository: %w", err)
	}
	for _, p := range packs {
		r.add(p)
	}
	return r, nil
}

// indexed returns the packs with their indexes. It builds each index once and then caches it.
func (o *Origin) indexed(packs []*pack) ([]*pack, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	known := map[string]*pack{}
	for i, p := range packs {
		if before := o.packs[p.name]; before != nil {
			packs[i] = before
		} else if err := p.makeIndex(); err != nil {
			return nil, err
		}
		known[p.name] = packs[i]
	}
	o.packs = known
	return packs, nil
}

// packsOf returns the packs in the store, ordered by name.
func packsOf(r state.Reader) (packs []*pack) {
	for part := range state.List[*object.GitPack](r, "") {
		name, _, _ := strings.Cut(part.Name, "-")
		if len(packs) == 0 || packs[len(packs)-1].name != name {
			packs = append(packs, &pack{name: name})
		}
		last := packs[len(packs)-1]
		last.parts = append(last.parts, part.Spec.Data)
		last.size += int64(len(part.Spec.Data))
	}
	return packs
}

func (r *Repository) add(p *pack) {
	r.packs = append(r.packs, p)
	r.readers = append(r.readers, packfile.NewPackfileWithCache(p.index, nil, p.file(), r.cache, 0))
}

// With returns a copy of r that also has the objects of a pack sent by a client. It does not change the store. The
// error is a LimitError if the pack exceeds a limit.
func (r *Repository) With(sent []byte) (*Repository, error) {
	p := &pack{parts: [][]byte{sent}, size: int64(len(sent))}
	objects, err := checkLimits(p.file())
	if err != nil {
		return nil, err
	}
	out := &Repository{
		Head:       r.Head,
		References: r.References,
		cache:      r.cache,
		maxBytes:   r.maxBytes,
	}
	for _, known := range r.packs {
		out.add(known)
	}
	if objects == 0 {
		return out, nil
	}
	if err := p.makeIndex(); err != nil {
		return nil, fmt.Errorf("read the pack: %w", err)
	}
	out.add(p)
	return out, nil
}

// findPack returns the index of the first pack that contains an object, or -1 if none does.
func (r *Repository) findPack(hash plumbing.Hash) int {
	return slices.IndexFunc(r.packs, func(p *pack) bool { return p.has(hash) })
}

// EncodedObject implements storer.EncodedObjectStorer.
func (r *Repository) EncodedObject(t plumbing.ObjectType, hash plumbing.Hash) (plumbing.EncodedObject, error) {
	i := r.findPack(hash)
	if i < 0 {
		return nil, plumbing.ErrObjectNotFound
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	found, err := r.readers[i].Get(hash)
	if err == nil && t != plumbing.AnyObject && found.Type() != t {
		return nil, plumbing.ErrObjectNotFound
	}
	return found, err
}

// HasEncodedObject implements storer.EncodedObjectStorer.
func (r *Repository) HasEncodedObject(hash plumbing.Hash) error {
	if r.findPack(hash) < 0 {
		return plumbing.ErrObjectNotFound
	}
	return nil
}

// EncodedObjectSize implements storer.EncodedObjectStorer.
func (r *Repository) EncodedObjectSize(hash plumbing.Hash) (int64, error) {
	i := r.findPack(hash)
	if i < 0 {
		return 0, plumbing.ErrObjectNotFound
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	offset, err := r.packs[i].index.FindOffset(hash)
	if err != nil {
		return 0, err
	}
	return r.readers[i].GetSizeByOffset(offset)
}

// IterEncodedObjects implements storer.EncodedObjectStorer.
func (r *Repository) IterEncodedObjects(t plumbing.ObjectType) (storer.EncodedObjectIter, error) {
	var found []plumbing.EncodedObject
	for _, p := range r.packs {
		for _, hash := range p.hashes() {
			if o, err := r.EncodedObject(t, hash); err == nil {
				found = append(found, o)
			}
		}
	}
	return storer.NewEncodedObjectSliceIter(found), nil
}

var errReadOnly = errors.New("objects come into the cluster's own repository by a push")

// NewEncodedObject implements storer.EncodedObjectStorer.
func (r *Repository) NewEncodedObject() plumbing.EncodedObject { return new(plumbing.MemoryObject) }

// SetEncodedObject implements storer.EncodedObjectStorer.
func (r *Repository) SetEncodedObject(plumbing.EncodedObject) (plumbing.Hash, error) {
	return plumbing.ZeroHash, errReadOnly
}

// AddAlternate implements storer.EncodedObjectStorer.
func (r *Repository) AddAlternate(string) error { return errReadOnly }
