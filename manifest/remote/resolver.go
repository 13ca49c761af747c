package remote

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
)

// Resolver resolves the remote inputs of one tree. It is safe for concurrent use.
type Resolver struct {
	tree      filetree.Tree
	fetcher   Fetcher
	relock    *Relock
	cache     *Cache
	checkouts Checkouts // nil unless the tree is a working tree
	mounts    Mounts
	followed  []string
	missing   sync.Map // the followed submodules whose mount is MissingProject

	lockOnce sync.Once
	lock     *Lock
	lockErr  error

	mu    sync.Mutex
	slots map[string]*slot // by Request.Key; guarded by mu
}

// slot holds the outcome for one key.
type slot struct {
	mu       sync.Mutex
	input    *Input           // nil until a request has succeeded; guarded by mu
	failures map[string]error // by the names of the Secrets, since others may work; guarded by mu
}

// Input is an input that a tree uses.
type Input struct {
	object.RemoteInput
	*Content
	request Request
}

// Request returns how the input was asked for. Its Secrets can be read only during the load.
func (in Input) Request() Request { return in.request }

// IsSubmodule reports whether the input is a submodule of the loaded repository.
func (in Input) IsSubmodule() bool { return in.request.Submodule != "" }

// NewResolver returns the Resolver for one load. fetcher is used unless the tree has its own; see WithFetcher. It may
// be nil. tree must be safe for concurrent use, so pass the result of filetree.Locked as safe.
func NewResolver(tree, safe filetree.Tree, fetcher Fetcher, cache *Cache) *Resolver {
	r := &Resolver{tree: safe, fetcher: fetcher, cache: cache}
	r.slots = map[string]*slot{}
	if own, ok := tree.(fetchingTree); ok {
		if own.fetcher != nil {
			r.fetcher = own.fetcher
		}
		r.relock, r.mounts = own.relock, own.mounts
		tree = own.Tree
	}
	r.checkouts, _ = tree.(Checkouts)
	if r.relock != nil {
		r.relock.resolver = r
	}
	return r
}

// Get returns an input. The same Ref always yields the same Content.
func (r *Resolver) Get(ctx context.Context, request Request) (*Content, error) {
	if err := request.check(); err != nil {
		return nil, err
	}
	s := r.slot(request.Key())
	if s == nil {
		return nil, Errorf(object.CodeLimitExceeded, "the repository has more than %d remote inputs", maxInputs)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	secrets := strings.Join(request.Input().Secrets, " ")
	if s.input == nil && s.failures[secrets] == nil {
		s.input, s.failures[secrets] = r.resolve(ctx, request)
	}
	if s.input != nil {
		return s.input.Content, nil
	}
	if failure, ok := AsError(s.failures[secrets]); ok && r.relock != nil {
		return nil, &Error{Code: failure.Code, Subject: failure.Subject, Message: failure.Message, notLocked: true}
	}
	return nil, s.failures[secrets]
}

// slot returns the slot of a key, or nil if there are too many.
func (r *Resolver) slot(key string) *slot {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.slots[key] == nil && len(r.slots) < maxInputs {
		r.slots[key] = &slot{failures: map[string]error{}}
	}
	return r.slots[key]
}

func (r *Resolver) readLock(ctx context.Context) (*Lock, error) {
	r.lockOnce.Do(func() { r.lock, r.lockErr = ReadLock(ctx, r.tree) })
	return r.lock, r.lockErr
}

func (r *Resolver) resolve(ctx context.Context, request Request) (*Input, error) {
	lock, err := r.readLock(ctx)
	if err != nil {
		return nil, err
	}
	var download Download
	pin := lock.pins.Find(request)
	switch {
	case r.relock != nil:
		download, err = r.resolveAgain(ctx, request, pin)
	case pin != nil:
		download, err = lock.open(ctx, r.tree, pin, r.cache)
	default:
		download, err = r.fetch(ctx, request, lock.pins)
	}
	if err != nil {
		return nil, err
	}
	in := &Input{RemoteInput: request.Input(), Content: r.newContent(request, download), request: request}
	in.Resolved, in.Source = download.Resolved, download.Source
	in.RemoteInput.Digest, in.Locked = download.Digest, pin != nil
	if download.UsesServerCredentials {
		in.Secrets = []string{ServerCredentials}
	}
	return in, nil
}

func (r *Resolver) fetch(ctx context.Context, request Request, known Pins) (Download, error) {
	if r.fetcher == nil {
		return Download{}, Unavailable(HostOf(request.URL), "its inputs are not locked: run `mainstay lock`")
	}
	download, err := r.fetcher.Fetch(ctx, request)
	if local, ok := r.fromCheckout(ctx, request, err); ok {
		return local, nil
	}
	if err != nil {
		return Download{}, err
	}
	return download, known.Check(request, download)
}

func (r *Resolver) newContent(request Request, download Download) *Content {
	name := request.displayName(download.Resolved)
	tree := &archiveTree{name: name, download: download, cache: r.cache}
	if r.relock != nil && request.Type == Git {
		request.Pin = &object.RemoteInput{Resolved: download.Resolved, Source: download.Source}
		tree.used = map[string]bool{}
		tree.complete = func(ctx context.Context) (Download, error) { return r.fetch(ctx, request, nil) }
	}
	own := &submodules{resolver: r, whole: tree, parent: request, commit: download.Source}
	return &Content{
		Version: download.Resolved,
		Digest:  download.Digest,
		Name:    name,
		read:    download.Read,
		archive: tree,
		tree:    &submoduleTree{Tree: tree, submodules: own},
	}
}

// Inputs returns the inputs that Get has returned, sorted by address.
func (r *Resolver) Inputs() (inputs []Input) {
	r.mu.Lock()
	slots := slices.Collect(maps.Values(r.slots))
	r.mu.Unlock()
	for _, s := range slots {
		s.mu.Lock()
		if s.input != nil {
			inputs = append(inputs, *s.input)
		}
		s.mu.Unlock()
	}
	slices.SortFunc(inputs, func(a, b Input) int {
		return cmp.Or(strings.Compare(a.String(), b.String()), strings.Compare(a.Key, b.Key))
	})
	return inputs
}
