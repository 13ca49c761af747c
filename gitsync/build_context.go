package gitsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/storer"

	"github.com/mainstay-cluster/mainstay/gitsync/gitcache"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// WriteBuildContext writes the tar of a Build's context from the Build's commit. It may run beside Follow.
func WriteBuildContext(ctx context.Context, c Config, view state.Reader, w io.Writer, b *object.Build) error {
	return c.withTree(ctx, view, b.Spec.Commit, func(loader *load.Loader, tree load.Tree) error {
		return loader.WriteBuildContext(ctx, w, tree, &b.Spec.Inputs)
	})
}

// withTree calls fn with the files of a commit that has been activated.
func (c Config) withTree(
	ctx context.Context, view state.Reader, commit string, fn func(*load.Loader, load.Tree) error,
) error {
	dir, err := c.directory()
	if err != nil {
		return err
	}
	tip := head{branch: c.Branch, hash: plumbing.NewHash(commit)}
	if cluster := tables.Cluster(view); cluster != nil {
		tip.branch = cmp.Or(tip.branch, cluster.Status.Branch)
	}
	loader := cmp.Or(c.Loader, &load.Loader{})
	return c.withObjects(ctx, tip, func(objects storer.EncodedObjectStorer) error {
		tree, err := load.Git(objects, tip.hash, dir)
		if err != nil {
			return err
		}
		inputs := storedInputs{view, fetcherFunc(func(ctx context.Context, r remote.Request) (remote.Download, error) {
			r.Secrets = readSecrets(ctx, view, r.Secrets)
			return c.newServerFetcher(loader.Network()).Fetch(ctx, r)
		})}
		return fn(loader, remote.WithFetcher(tree, inputs))
	})
}

// withObjects calls fn with a database that has a commit, which need not be the head of its branch any more.
func (c Config) withObjects(ctx context.Context, tip head, fn func(storer.EncodedObjectStorer) error) error {
	source, err := openRepository(c)
	if err != nil {
		return err
	}
	defer source.Close()
	if remote, ok := source.(*remoteRepository); ok {
		return remote.withObjects(ctx, tip, fn)
	}
	objects, err := source.objects(ctx, tip, useCache)
	if err != nil {
		return err
	}
	return fn(objects)
}

// withObjects reads the copy that Follow and WarmCache keep. After a rollback, that may lack the commit. A second copy
// then gets the recent commits of the branch, and is deleted afterwards.
func (s *remoteRepository) withObjects(ctx context.Context, tip head, fn func(storer.EncodedObjectStorer) error) error {
	wanted := wantedCommit{branchRef(tip.branch), tip.hash}
	s.cache, _ = gitcache.OpenReadOnly(s.cacheConfig()) // without it, the commit is fetched
	if s.cache != nil && !s.lacks(wanted) {
		return fn(s.cache.Objects())
	}
	parent := s.CacheDir + buildCacheSuffix
	err := errors.Join(s.Close(), os.MkdirAll(parent, 0o700))
	if err == nil {
		s.CacheDir, err = os.MkdirTemp(parent, "")
	}
	if err != nil {
		return fmt.Errorf("create a copy of the repository: %w", err)
	}
	defer s.deleteCache()
	if err := s.openCache(); err != nil {
		return err
	}
	if err := s.fetchRefs(ctx, s.requestFor(rebuildWithHistory, []wantedCommit{wanted})); err != nil {
		return err
	}
	if s.lacks(wanted) {
		const format = "commit %s is not among the last %d of branch %s: push a commit"
		return fmt.Errorf(format, shortHash(tip.hash), recentCommits, tip.branch)
	}
	return fn(s.cache.Objects())
}

// buildCacheSuffix is appended to Config.CacheDir for the directory of the temporary copies.
const buildCacheSuffix = "-builds"

// RemoveBuildCaches deletes the copies that an earlier process has left. Call it before WriteBuildContext.
func RemoveBuildCaches(c Config) error {
	return os.RemoveAll(filepath.Clean(c.CacheDir) + buildCacheSuffix)
}
