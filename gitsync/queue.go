package gitsync

import (
	"context"
	"slices"
	"time"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/cluster/builds"
	"github.com/mainstay-cluster/mainstay/gitsync/checks"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
)

// minCheckInterval limits the calls to the Git host's API, however often webhooks arrive.
const minCheckInterval = 5 * time.Second

func (c Config) checkedRepository() checks.Repository {
	repo := checks.Repository{Submodule: c.submodule}
	repo.Own, _ = c.own().Location() // no follower starts with an invalid location
	repo.Location, _ = c.Location()
	return repo
}

func (e *syncEnv) isQueued(r state.Reader, tip head) bool {
	return checks.IsQueued(r, e.submodule, tip.hash.String())
}

// dropRewritten removes the queued commits that a force push has taken off the branch. If the history cannot be read,
// the queue stays as it is.
func (f *follower) dropRewritten(ctx context.Context, tip head) error {
	view := f.store.View()
	if f.queueHead == tip.hash || len(checks.Queue(view, f.submodule)) == 0 {
		f.queueHead = tip.hash
		return nil
	}
	isKept := map[string]bool{tip.hash.String(): true}
	objects, err := f.repository.objects(ctx, tip, useCache)
	if err != nil {
		return err
	}
	added, err := f.commits.history(ctx, objects)(plumbing.NewHash(builds.ActiveCommit(view, f.submodule)), tip.hash)
	if err != nil {
		return err
	}
	for _, c := range added {
		isKept[c.Hash.String()] = true
	}
	err = f.updateStatus(ctx, func(status *object.ClusterStatus) {
		status.Queue = slices.DeleteFunc(status.Queue, func(q object.QueuedCommit) bool { return !isKept[q.Commit] })
	})
	if err == nil {
		f.queueHead = tip.hash
	}
	return err
}

// advanceQueue asks about the commits that wait for checks, and processes one whose checks have ended. It returns when
// to continue.
func (f *follower) advanceQueue(ctx context.Context, tip head) time.Duration {
	queue := checks.Queue(f.store.View(), f.submodule)
	if len(queue) == 0 {
		return f.handleSuccess(ctx, tip)
	}
	untilPoll := min(minCheckInterval, f.PollInterval()) - time.Since(f.checkedAt)
	if untilPoll <= 0 {
		f.checkedAt = time.Now()
		branch := checks.Branch{Name: tip.branch, Deployed: builds.ActiveCommit(f.store.View(), f.submodule)}
		results := f.checks.Poll(ctx, branch, queue)
		if err := f.updateStatus(ctx, func(s *object.ClusterStatus) { results.Record(s, time.Now()) }); err != nil {
			return f.handleFailure(ctx, "activate", err)
		}
	}
	historyErr := f.dropRewritten(ctx, tip)
	next := head{tip.branch, plumbing.NewHash(checks.Next(f.store.View(), f.submodule))}
	switch {
	case next.hash.IsZero() && untilPoll > 0:
		return min(untilPoll, f.handleSuccess(ctx, tip))
	case next.hash.IsZero():
		return f.handleSuccess(ctx, tip)
	case next != tip && historyErr != nil: // the commit may no longer be on the branch
		return f.handleFailure(ctx, "fetch", historyErr)
	}
	if step, err := f.syncCommit(ctx, next, time.Now()); err != nil {
		return f.handleSyncError(ctx, next, step, err)
	}
	if next != tip {
		f.syncedHead = plumbing.ZeroHash // so that the status names the head again
	}
	return 0
}

// admit reports whether a commit's checks let it be applied now. Otherwise it records why not, also in result.
func (a *applier) admit(tx *state.Txn, c *loadedCommit, p *plan.Plan, result *syncResult, now time.Time) bool {
	decision := checks.Admit(tx, a.OpenChecks, checks.Candidate{
		Repo:    a.checkedRepository(),
		Hash:    c.hash.String(),
		Tree:    c.tree.String(),
		Parents: c.parents,
		Message: c.message,
		Desired: c.desired,
		Plan:    p,
	}, now)
	c.notes = append(decision.Notes, c.notes...)
	result.isQueued, result.problems = decision.IsQueued, decision.Problems
	if len(result.problems) > 0 {
		a.recordRejected(tx, *c, result.problems, now)
	}
	return !result.isQueued && len(result.problems) == 0
}
