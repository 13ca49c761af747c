package gitsync

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"sync"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/storer"

	"github.com/mainstay-cluster/mainstay/gitsync/gitcache"
	"github.com/mainstay-cluster/mainstay/gitsync/submodules"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/fetch"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Trees reads the files of revisions, from the copies that Follow and WarmCache keep. It may be used beside them.
type Trees struct {
	config Config // of the repository whose objects the caller has
	view   state.Reader
	// mayFetch allows a temporary copy, for a commit that the other one lacks. That can happen after a rollback.
	mayFetch bool

	mu       sync.Mutex
	cleanups []func() error // guarded by mu
}

// OpenTrees returns Trees that fetch nothing. The caller must close them.
func (c Config) OpenTrees(view state.Reader) *Trees { return &Trees{config: c, view: view} }

// OrFetch lets t make a temporary copy for a commit that is missing, and returns t.
func (t *Trees) OrFetch() *Trees {
	t.mayFetch = true
	return t
}

// Close ends the use of all trees.
func (t *Trees) Close() {
	for _, cleanup := range t.cleanups {
		_ = cleanup() // nothing was written that matters
	}
}

// Next returns what a revision would consist of if the Config's repository moved to a commit, and no other did.
func (t *Trees) Next(commit plumbing.Hash) *object.RevisionSpec {
	return tables.LatestRevision(t.view).Spec.Moved(t.config.submodule, commit.String())
}

// Of returns the files of a revision, with its followed submodules. objects are those of the Config's repository, or
// nil.
func (t *Trees) Of(
	ctx context.Context, spec *object.RevisionSpec, objects storer.EncodedObjectStorer,
) (load.Tree, error) {
	read := func(ctx context.Context, c Config, commit, dir string) (load.Tree, error) {
		tip := head{c.Branch, plumbing.NewHash(commit)}
		if objects != nil && c.submodule == t.config.submodule {
			return load.Git(objects, tip.hash, dir)
		}
		opened, err := t.open(ctx, c, tip)
		if err != nil {
			return nil, err
		}
		return load.Git(opened, tip.hash, dir)
	}
	own := t.config.own()
	own.Branch = cmp.Or(own.Branch, tables.StatusOf(t.view, "").Branch)
	dir, err := own.directory()
	if err != nil {
		return nil, err
	}
	tree, err := read(ctx, own, spec.BaseCommit(), dir)
	if err != nil || len(spec.Pins) == 0 {
		return tree, err
	}
	return remote.WithMounts(tree, func(ctx context.Context, name string) (load.Tree, error) {
		pin := spec.Pin(path.Base(name))
		switch pin.Commit {
		case "":
			return nil, nil
		case object.NoCommit:
			return remote.MissingProject, nil
		}
		return read(ctx, own.For(pin), pin.Commit, "")
	}), nil
}

func (t *Trees) onClose(cleanup func() error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.cleanups = append(t.cleanups, cleanup)
}

// open returns a database that has a commit.
func (t *Trees) open(ctx context.Context, c Config, tip head) (storer.EncodedObjectStorer, error) {
	source, err := openRepository(c)
	if err != nil {
		return nil, err
	}
	t.onClose(source.Close)
	copied, isRemote := source.(*remoteRepository)
	if !isRemote {
		return source.objects(ctx, tip, useCache)
	}
	copied.cache, _ = gitcache.OpenReadOnly(copied.cacheConfig()) // without it, the commit is missing
	switch {
	case copied.cache != nil && !copied.lacks(wantedCommit{hash: tip.hash}):
		return copied.cache.Objects(), nil
	case t.mayFetch:
		return t.fetch(ctx, copied, tip)
	}
	reason := "the leader has yet to fetch its running commit " + shortHash(tip.hash)
	return nil, &fetch.HostError{Host: submodules.Title(c.submodule), Reason: reason}
}

func (t *Trees) fetch(ctx context.Context, s *remoteRepository, tip head) (storer.EncodedObjectStorer, error) {
	err := s.Close()
	if err == nil {
		s.CacheDir, err = s.newTemporaryDir()
	}
	if err != nil {
		return nil, fmt.Errorf("create a copy of the repository: %w", err)
	}
	t.onClose(s.deleteCache)
	if err := s.fetchEarlier(ctx, tip); err != nil {
		return nil, err
	}
	return s.cache.Objects(), nil
}
