// Package review follows pull requests. It merges each new head with the branch, plans the result with the live path's
// functions on a copy of the live state, and posts the outcome to the forge. The input is untrusted, since anyone who
// opens a pull request controls it. So size and time are limited, and nothing that the input names is fetched or run.
// Start at Run; Review.Comment writes the text.
package review

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/gitsync/load"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/simulate"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Config is what Run needs.
type Config struct {
	Git     gitsync.Config // the cluster's repository; CacheDir must be used only for pull requests
	Cluster simulate.Cluster
	Forge   func() (forge.Forge, error) // returns the current forge
	Log     *slog.Logger
}

const (
	lookPause  = time.Second // minimum time between two polls, however often one is requested
	firstRetry = time.Minute
	maxRetry   = time.Hour
)

// Run reviews pull requests until ctx ends, and returns the cause. It does nothing while the Cluster names no
// references to follow. Only the leader runs it.
func Run(ctx context.Context, c Config, store *state.Store) error {
	pulls, err := gitsync.OpenPulls(c.Git)
	if err != nil {
		return err
	}
	defer pulls.Close()
	r := &reviewer{
		Config: c,
		store:  store,
		pulls:  pulls,
		loader: cmp.Or(c.Git.Loader, &load.Loader{}),
		tries:  map[string]try{},
	}
	for {
		if err := store.Await(ctx, follows); err != nil {
			return err
		}
		if err := r.look(ctx); err != nil && ctx.Err() == nil {
			r.Log.Warn("pull requests cannot be read", "err", err)
		}
		if err := r.awaitPoll(ctx); err != nil {
			return err
		}
	}
}

// follows reports whether the cluster has applied a commit and follows pull requests.
func follows(r state.Reader) bool {
	cluster := tables.Cluster(r)
	return cluster != nil && cluster.Status.Revision != "" && len(cluster.Spec.PullRequests) > 0
}

// awaitPoll waits until the next poll is due or requested.
func (r *reviewer) awaitPoll(ctx context.Context) error {
	poll := cmp.Or(r.Git.Poll, gitsync.DefaultPoll)
	pause := min(poll, lookPause)
	if err := sleep(ctx, pause); err != nil {
		return err
	}
	timer := time.NewTimer(poll - pause)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-r.Git.Look:
		r.asked = true
	case <-timer.C:
	}
	return nil
}

func sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-timer.C:
		return nil
	}
}

// reviewer is the state of one call of Run.
type reviewer struct {
	Config
	store  *state.Store
	pulls  *gitsync.Pulls
	loader *load.Loader
	seen   heads          // the heads at the last poll
	tries  map[string]try // failed reviews that await a retry, by reference
	open   openPulls
	asked  bool // the next poll was requested, not triggered by the timer
}

// try holds the retry state of a failed review.
type try struct {
	commit string
	wait   time.Duration // current backoff
	next   time.Time
}

// look reviews each pull request that has a new head.
func (r *reviewer) look(ctx context.Context) error {
	cluster := tables.Cluster(r.store.View())
	base, pulls, err := r.pulls.Look(ctx, cluster.Status.Branch, cluster.Spec.PullRequests)
	if err != nil {
		return err
	}
	r.number(ctx, cluster.Status.Branch, pulls)
	said, begun := recorded(r.store.View())
	if !begun { // first run: old pull requests may be closed, so each is reviewed only at its next push
		r.seen = headsOf(pulls)
		return r.record(ctx, r.seen.only(pulls))
	}
	due := said.news(r.seen, pulls)
	r.seen = headsOf(pulls)
	for _, pull := range due {
		delete(r.seen, pull.Ref) // added again once its review is posted
		// Record a placeholder. If only a newer pull request were recorded, a new leader would assume that this one is
		// closed.
		said[pull.Ref] = cmp.Or(said[pull.Ref], plumbing.ZeroHash.String())
	}
	for _, pull := range due {
		last := r.tries[pull.Ref]
		if last.commit == pull.Commit.String() && time.Now().Before(last.next) {
			continue
		}
		start := time.Now()
		err := r.answer(ctx, cluster, target{base: base, pull: pull})
		took := time.Since(start)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil {
			r.postpone(pull, err)
		} else {
			delete(r.tries, pull.Ref)
			r.seen[pull.Ref] = headOf(pull)
			said[pull.Ref] = headOf(pull)
			if err := r.record(ctx, said.only(pulls)); err != nil {
				return err
			}
		}
		// Sleep as long as the review took, so that planning never uses more than half a processor.
		if err := sleep(ctx, took); err != nil {
			return err
		}
	}
	return nil
}

// postpone schedules a retry of a failed review, with exponential backoff.
func (r *reviewer) postpone(pull gitsync.Pull, err error) {
	t := r.tries[pull.Ref]
	if t.commit != pull.Commit.String() {
		t = try{commit: pull.Commit.String()}
	}
	t.wait = min(max(2*t.wait, firstRetry), maxRetry)
	t.next = time.Now().Add(t.wait)
	r.tries[pull.Ref] = t
	r.Log.Warn("pull request not reviewed", "ref", pull.Ref, "commit", t.commit, "err", err, "retry", t.wait)
}

// answer reviews one pull request and posts the result.
func (r *reviewer) answer(ctx context.Context, cluster *object.Cluster, t target) error {
	host, err := r.Forge()
	if err != nil {
		return err
	}
	review, err := r.review(ctx, cluster, t)
	if err != nil {
		return err
	}
	status := forge.Status{State: forge.Success, Context: "mainstay/" + cluster.Name + "/plan"}
	if t.pull.Number > 0 {
		room := Room{Longest: host.Longest(), Folds: host.Folds()}
		if status.Link, err = host.Comment(ctx, t.pull.Number, review.Comment(room)); err != nil {
			return err
		}
	}
	good, why := review.Verdict()
	if status.Title = why; !good {
		status.State = forge.Failure
	}
	return host.SetStatus(ctx, t.pull.Commit.String(), status)
}
