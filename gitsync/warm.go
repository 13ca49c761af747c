package gitsync

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// WarmCache prepares a non-leader server for a later Follow: it keeps a copy of the newest commit, and its decoded
// manifests in c.Loader. It never writes to the store. It learns of new commits from the store, so each server reads
// the repository once per commit and does not poll it. Failed reads are retried. It runs until ctx is done and returns
// the cause. It must not share c.CacheDir with a running Follow.
func WarmCache(ctx context.Context, c Config, store *state.Store) error {
	f, err := newFollower(c, store, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	defer f.repository.Close()
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	running.Go(func() { f.warmSubmodules(ctx) })
	for {
		seen := tables.Cluster(store.View())
		f.warmHead(ctx)
		_ = f.keepRunningCommit(ctx)
		changed := func(r state.Reader) bool { return tables.Cluster(r) != seen }
		if store.AwaitFor(ctx, min(f.PollInterval(), DefaultPoll), changed) != nil || ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
}

// warmHead loads the head into the cache, unless it is already there. It does not log errors, because the leader
// reports them.
func (f *follower) warmHead(ctx context.Context) {
	snap := f.store.View()
	cluster := tables.Cluster(snap)
	if cluster == nil || cluster.Status.Head == "" || cluster.Status.Repo != f.repo {
		return // the leader has not seen a head of this repository yet
	}
	tip := head{branch: cluster.Status.Branch, hash: plumbing.NewHash(cluster.Status.Head)}
	if tip.hash == f.syncedHead || f.mayBeUntrusted(snap, tip) {
		return
	}
	err := f.commits.withCommit(ctx, tip, func(c commit) error {
		trees := f.OpenTrees(snap)
		defer trees.Close()
		tree, err := trees.Of(ctx, trees.Next(c.hash), c.objects)
		if err == nil {
			next := Next{Tree: remote.WithFetcher(tree, storedInputs{view: snap}), Decrypt: true}
			_, _, _, err = LoadNext(ctx, f.Loader, next, snap)
		}
		return err
	})
	if err == nil {
		f.syncedHead = tip.hash
	}
}

// warmSubmodules keeps a copy of the running commit of each followed submodule, until ctx is done. So a new leader can
// deploy the others while one of them is unreachable.
func (f *follower) warmSubmodules(ctx context.Context) {
	f.submodules.OnChange = func(r state.Reader) {
		f.removeUnusedCaches(r)
		f.submodules.WakeAll()
	}
	_ = f.submodules.Run(ctx, f.store, func(ctx context.Context, pin object.Pin, wake chan struct{}) {
		sub, err := newFollower(f.For(pin), f.store, nil, f.log)
		for err == nil && ctx.Err() == nil {
			_ = sub.keepRunningCommit(ctx) // the leader reports errors
			select {
			case <-wake:
			case <-time.After(f.PollInterval()):
			case <-ctx.Done():
			}
		}
	})
}
