package gitsync

import (
	"context"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// followSubmodules runs a follower for each submodule in spec.follow, until ctx is done.
func (f *follower) followSubmodules(ctx context.Context) error {
	f.submodules.OnChange = func(r state.Reader) {
		isBehind := func(submodule string) bool {
			status := tables.StatusOf(r, submodule)
			return status.Waiting != nil || status.Head != tables.LatestRevision(r).Spec.CommitOf(submodule)
		}
		f.submodules.Wake(isBehind)
		if isBehind("") {
			wakeup.Send(f.wake)
		}
	}
	return f.submodules.Run(ctx, f.store, func(ctx context.Context, pin object.Pin, wake chan struct{}) {
		sub, err := newFollower(f.For(pin), f.store, f.metrics, f.baseLog)
		if err != nil {
			f.log.Error("cannot follow submodule", "submodule", pin.Name(), "err", err)
			return
		}
		sub.wake, sub.turn = wake, f.turn
		sub.applier.effects = f.applier.effects
		_ = sub.follow(ctx) // it ends only with ctx
	})
}

// otherRepositories is where the other repositories were when a head was processed.
type otherRepositories struct {
	active string       // the name of the revision
	taken  []object.Pin // see takeHeads
}

// mayGoNow reports whether a head that does not run deserves another try, because another repository has moved.
func (f *follower) mayGoNow(ctx context.Context, tip head) bool {
	view := f.store.View()
	active := tables.LatestRevision(view)
	rev, isKnown := tables.RevisionOf(view, f.submodule, tip.hash.String())
	switch {
	case !isKnown, rev.Status.RolledBack, f.isActiveCommit(view, tip), f.isQueued(view, tip):
		return false
	case len(active.Spec.Pins) > 0 && active.Name != f.synced.active:
		return true
	}
	return slices.ContainsFunc(f.synced.taken, func(pin object.Pin) bool {
		now, err := f.lookUpHead(ctx, pin)
		return err == nil && now.hash.String() != pin.Commit
	})
}

// isOutdated reports whether another repository has moved since a commit was loaded.
func (e *syncEnv) isOutdated(r state.Reader, c loadedCommit) bool {
	active := &tables.LatestRevision(r).Spec
	if c.before == nil {
		return false
	}
	if e.submodule != "" {
		pin := active.Pin(e.submodule)
		if pin.Repo != e.repo || pin.Branch != e.Branch || active.BaseCommit() != c.spec.Base {
			return true
		}
	}
	return !slices.Equal(active.Pins, c.before.Pins)
}

// neededCommits returns the commits of a repository that the commits of other repositories may be loaded with.
func neededCommits(r state.Reader, submodule string) []plumbing.Hash {
	latest := &tables.LatestRevision(r).Spec
	if len(latest.Pins) == 0 || latest.Pin(submodule).IsMissing() {
		return nil
	}
	earlier := specAfterRollback(r, tables.RevisionIn(r, submodule))
	return []plumbing.Hash{plumbing.NewHash(latest.CommitOf(submodule)), plumbing.NewHash(earlier.CommitOf(submodule))}
}

// keepRunningCommit fetches the repository's running commit, if the other repositories need it and the copy lacks it.
func (f *follower) keepRunningCommit(ctx context.Context) error {
	remote, isRemote := f.repository.(*remoteRepository)
	needed := neededCommits(f.store.View(), f.submodule)
	if !isRemote || len(needed) == 0 || needed[0] == f.keptCommit {
		return nil
	}
	defer remote.Close() // an idle submodule keeps nothing in memory
	err := remote.fetchEarlier(ctx, head{f.branch(), needed[0]})
	if err == nil {
		f.keptCommit = needed[0]
	}
	return err
}
