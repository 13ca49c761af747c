// Package review follows pull requests. It merges each one with the branch, plans the result with the sync loop's
// functions on a copy of the live state, and posts the outcome to the forge. The input is untrusted, since anyone who
// opens a pull request controls it. So size and time are limited, and nothing that the input names is fetched or run.
// Start at Run; Review.Comment writes the text.
package review

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/plan/simulate"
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
	minPollInterval = time.Second // minimum time between two polls, however often polls are requested

	// activationTimeout bounds the wait for the cluster to process a new head of its branch.
	activationTimeout = 10 * time.Second
)

// retryBackoff delays the next attempt after a failed review.
var retryBackoff = backoff.Exponential{First: time.Minute, Max: time.Hour}

// Run reviews pull requests until ctx is done, and returns the cause. It does nothing while the Cluster names no refs
// to follow. Only the leader runs it.
func Run(ctx context.Context, c Config, store *state.Store) error {
	pulls, err := gitsync.OpenPulls(c.Git)
	if err != nil {
		return err
	}
	defer pulls.Close()
	r := &reviewer{
		Config:  c,
		store:   store,
		pulls:   pulls,
		loader:  cmp.Or(c.Git.Loader, &load.Loader{}),
		retries: map[string]retryState{},
		posted:  map[string]postedStatus{},
	}
	for {
		if err := store.Await(ctx, followsPullRequests); err != nil {
			return err
		}
		if err := r.poll(ctx); err != nil && ctx.Err() == nil {
			r.Log.Warn("cannot poll pull requests", "err", err)
		}
		if err := r.awaitPoll(ctx); err != nil {
			return err
		}
	}
}

// followsPullRequests reports whether the cluster has applied a commit and follows pull requests.
func followsPullRequests(r state.Reader) bool {
	cluster := tables.Cluster(r)
	return cluster != nil && cluster.Status.Revision != "" && len(cluster.Spec.PullRequests) > 0
}

// awaitPoll waits until the next poll is due or requested.
func (r *reviewer) awaitPoll(ctx context.Context) error {
	poll := cmp.Or(r.Git.Poll, gitsync.DefaultPoll)
	pause := min(poll, minPollInterval)
	if !backoff.Sleep(ctx, pause) {
		return context.Cause(ctx)
	}
	if r.hasPendingTasks {
		r.hasPendingTasks = false
		return nil
	}
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-r.Git.PollNow:
		r.pollRequested = true
	case <-time.After(poll - pause):
	}
	return nil
}

// reviewer is the state of one call of Run.
type reviewer struct {
	Config
	store           *state.Store
	pulls           *gitsync.Pulls
	loader          *load.Loader
	reviewed        reviewedHeads           // nil until the record is read
	retries         map[string]retryState   // failed reviews that await a retry, keyed by ref
	posted          map[string]postedStatus // the last commit status set, keyed by ref
	open            openPulls
	hasPendingTasks bool // the last poll left tasks undone
	pollRequested   bool // the next poll was requested, not triggered by the timer
}

// retryState holds the retry state of a failed review.
type retryState struct {
	commit string
	wait   time.Duration // current backoff
	next   time.Time
}

// postedStatus is the last commit status that this leader has set for a ref.
type postedStatus struct {
	commit string
	status forge.Status
	at     time.Time
}

// poll reviews the pull requests that are due.
func (r *reviewer) poll(ctx context.Context) error {
	cluster := tables.Cluster(r.store.View())
	base, refs, err := r.pulls.Poll(ctx, cluster.Status.Branch, cluster.Spec.PullRequests)
	if err != nil {
		return err
	}
	if err := r.loadReviewedHeads(ctx, refs); err != nil || len(refs) == 0 {
		return err
	}
	// Until the cluster has activated the branch's head, a plan would attribute the head's changes to the pull request.
	if err := r.store.AwaitFor(ctx, activationTimeout, func(now state.Reader) bool {
		head := tables.Cluster(now).Status.Head
		return head == "" || head == base.String()
	}); err != nil {
		return err
	}
	cluster = tables.Cluster(r.store.View())
	inputs := planInputs{branch: cluster.Status.Branch, commit: base, revision: cluster.Status.Revision}
	tasks := r.prioritize(r.reviewed.dueTasks(refs, r.listOpen(ctx, base), inputs))
	nextPoll := time.Now().Add(cmp.Or(r.Git.Poll, gitsync.DefaultPoll))
	for _, t := range tasks {
		start := time.Now()
		err := r.postReview(ctx, cluster, inputs, t)
		took := time.Since(start)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil {
			r.scheduleRetry(t.Pull, err)
		} else if err := r.markDone(ctx, t, refs); err != nil {
			return err
		}
		// Sleep as long as the review took, so that planning never uses more than half a processor.
		if !backoff.Sleep(ctx, took) {
			return context.Cause(ctx)
		}
		r.hasPendingTasks = time.Now().After(nextPoll)
		if r.hasPendingTasks {
			break // new pushes need not wait for the rest
		}
	}
	return nil
}

// loadReviewedHeads reads the reviewed heads from their ConfigMap. If the ConfigMap does not exist, it records the
// current heads as reviewed. Branches without a pull request may be long abandoned, so each is reviewed only at its
// next push.
func (r *reviewer) loadReviewedHeads(ctx context.Context, refs []gitsync.Pull) error {
	if r.reviewed != nil {
		return nil
	}
	reviewed, found := readReviewedHeads(r.store.View())
	if !found {
		for _, ref := range refs {
			reviewed[ref.Ref] = ref.Commit.String()
		}
		if err := r.saveReviewedHeads(ctx, reviewed.pruned(refs)); err != nil {
			return err
		}
	}
	r.reviewed = reviewed
	return nil
}

// prioritize drops the tasks that await a retry. It sorts the remaining tasks: unreviewed commits first, then by the
// age of their commit status, oldest first.
func (r *reviewer) prioritize(tasks []task) []task {
	tasks = slices.DeleteFunc(tasks, func(t task) bool {
		last := r.retries[t.Ref]
		return last.commit == t.Commit.String() && time.Now().Before(last.next)
	})
	order := map[bool]int{true: 1}
	slices.SortStableFunc(tasks, func(a, b task) int {
		return cmp.Or(order[a.reviewedBefore]-order[b.reviewedBefore], r.posted[a.Ref].at.Compare(r.posted[b.Ref].at))
	})
	return tasks
}

// markDone records that a task is done, and forgets the refs that no longer exist.
func (r *reviewer) markDone(ctx context.Context, t task, refs []gitsync.Pull) error {
	delete(r.retries, t.Ref)
	r.reviewed[t.Ref] = t.head
	exists := map[string]bool{}
	for _, ref := range refs {
		exists[ref.Ref] = true
	}
	maps.DeleteFunc(r.reviewed, func(ref, _ string) bool { return !exists[ref] })
	maps.DeleteFunc(r.posted, func(ref string, _ postedStatus) bool { return !exists[ref] })
	return r.saveReviewedHeads(ctx, r.reviewed.pruned(refs))
}

// scheduleRetry schedules a retry of a failed review, with exponential backoff.
func (r *reviewer) scheduleRetry(pull gitsync.Pull, err error) {
	retry := r.retries[pull.Ref]
	if retry.commit != pull.Commit.String() {
		retry = retryState{commit: pull.Commit.String()}
	}
	retry.wait = retryBackoff.Next(retry.wait)
	retry.next = time.Now().Add(retry.wait)
	r.retries[pull.Ref] = retry
	r.Log.Warn("cannot review pull request", "ref", pull.Ref, "commit", retry.commit, "err", err, "retry", retry.wait)
}

// postReview posts the comment and the commit status for one task.
func (r *reviewer) postReview(ctx context.Context, cluster *object.Cluster, inputs planInputs, t task) error {
	if t.action == recordOnly {
		return nil
	}
	host, err := r.Forge()
	if err != nil {
		return err
	}
	text := fmt.Sprintf("### Not planned\n\nCluster %s follows %s, and this pull request targets another branch.\n",
		codeSpan(cluster.Name), codeSpan(inputs.branch))
	status := forge.Status{State: forge.Stopped, Title: "not planned: it does not target " + inputs.branch}
	if t.action == postPlan {
		planned := target{base: inputs.commit, pull: t.Pull, mentions: pullMentions(t.pull)}
		if t.Number == 0 || t.pull.Branch != "" { // it is not from a fork
			planned.audience = gitsync.Pusher
		}
		review, err := r.review(ctx, cluster, planned)
		if err != nil {
			return err
		}
		limits := CommentLimits{MaxBytes: host.MaxCommentLen(), SupportsDetails: host.SupportsDetails()}
		safe, reason := review.Verdict()
		text, status = review.Comment(limits), forge.Status{State: forge.Failure, Title: reason}
		if safe {
			status.State = forge.Success
		}
	}
	status.Context, status.Pull = "mainstay/"+cluster.Name+"/plan", t.pull
	if t.Number > 0 {
		if status.Link, err = host.Comment(ctx, t.Number, text); err != nil {
			return err
		}
	}
	return r.setStatus(ctx, host, t, status)
}

// setStatus sets a commit status unless it is unchanged, because GitHub accepts only a thousand updates for a commit.
func (r *reviewer) setStatus(ctx context.Context, host forge.Forge, t task, status forge.Status) error {
	commit := t.Commit.String()
	if last := r.posted[t.Ref]; last.commit != commit || last.status != status {
		if err := host.SetStatus(ctx, commit, status); err != nil {
			return err
		}
	}
	r.posted[t.Ref] = postedStatus{commit: commit, status: status, at: time.Now()}
	return nil
}
