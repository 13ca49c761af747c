package gitsync

import (
	"context"
	"math"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/gitsync/load"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Warm prepares a non-leader server for a later Follow: it keeps a copy of the newest commit, and its decoded manifests
// in c.Loader. It never writes to the store. It learns of new commits from the store, so each server reads the
// repository once per commit and does not poll it. Failed reads are retried. It runs until ctx ends and returns the
// cause. It must not share c.CacheDir with a running Follow.
func Warm(ctx context.Context, c Config, store *state.Store) error {
	src, err := open(c)
	if err != nil {
		return err
	}
	defer src.Close()
	f := &follower{Config: c, repository: src, store: store}
	if f.repo, err = c.Location(); err != nil {
		return err
	}
	if f.Path, err = c.directory(); err != nil {
		return err
	}
	moved := make(chan struct{}, 1)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return hintAtChanges[*object.Cluster](ctx, store, moved) })
	g.Go(func() error { return f.keepWarm(ctx, moved) })
	return g.Wait()
}

// hintAtChanges sends a hint at the start, and whenever an object of type T changes.
func hintAtChanges[T object.Object](ctx context.Context, store *state.Store, hints chan<- struct{}) error {
	buf := make([]state.Change[T], 16)
	for feed := state.Changes[T](store, store.View().Version); ; {
		hint(hints)
		_, err := feed.Next(ctx, buf)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil { // the feed fell behind
			feed = state.Changes[T](store, store.View().Version)
		}
	}
}

// keepWarm reads each head that the leader has seen, and tries again after a while if that fails.
func (f *follower) keepWarm(ctx context.Context, moved <-chan struct{}) error {
	for {
		retry := time.Duration(math.MaxInt64)
		if !f.warm(ctx) {
			retry = min(f.poll(), DefaultPoll)
		}
		select {
		case <-moved:
		case <-time.After(retry):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// warm reads the head, unless that is done already, and reports whether it succeeded. It drops errors, because the
// leader reports them.
func (f *follower) warm(ctx context.Context) bool {
	cluster := tables.Cluster(f.store.View())
	if cluster == nil || cluster.Status.Head == "" || cluster.Status.Repo != f.repo {
		return true // the leader has not seen a head of this repository yet
	}
	at := head{branch: cluster.Status.Branch, hash: plumbing.NewHash(cluster.Status.Head)}
	if at.hash == f.done {
		return true
	}
	err := f.reread(ctx, at, func(c commit) error {
		tree, err := load.Git(c.objects, c.hash, f.Path)
		if err == nil {
			_, _, err = f.Loader.Load(ctx, tree)
		}
		return err
	})
	if err == nil {
		f.done = at.hash
	}
	return err == nil
}
