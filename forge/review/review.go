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

	"github.com/go-git/go-git/v5/plumbing"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/gitsync/checks"
	"github.com/mainstay-cluster/mainstay/gitsync/submodules"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/manifest/keyscan"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/plan/simulate"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Config is what Run needs.
type Config struct {
	Git     gitsync.Config // the cluster's repository
	Cluster simulate.Cluster
	Forge   forge.Opener
	Log     *slog.Logger
}

const (
	minPollInterval = time.Second // minimum time between two polls, however often polls are requested

	// activationTimeout bounds the wait for the cluster to process a new head of its branch, once its poll is due.
	activationTimeout = 10 * time.Second
)

// retryBackoff delays the next attempt after a failed review.
var retryBackoff = backoff.Exponential{First: time.Minute, Max: time.Hour}

// Run reviews pull requests until ctx is done, and returns the cause. It does nothing while the Cluster names no refs
// to follow. Only the leader runs it.
func Run(ctx context.Context, c Config, store *state.Store) error {
	var followed submodules.Group
	own, wake := c, make(chan struct{}, 1)
	own.Git.PollNow = wake
	turn := semaphore.NewWeighted(1)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return reviewRepository(ctx, own, store, turn) })
	g.Go(func() error {
		return followed.Run(ctx, store, func(ctx context.Context, pin object.Pin, wake chan struct{}) {
			sub := c
			sub.Git, sub.Log = c.Git.For(pin), c.Log.With("submodule", pin.Name())
			sub.Git.PollNow = wake
			_ = reviewRepository(ctx, sub, store, turn) // gitsync reports an invalid address
		})
	})
	for {
		select {
		case <-ctx.Done():
			return g.Wait()
		case <-c.Git.PollNow:
		}
		followed.WakeAll()
		wakeup.Send(wake)
	}
}

// reviewRepository is Run for one repository.
func reviewRepository(ctx context.Context, c Config, store *state.Store, turn *semaphore.Weighted) error {
	withHistory := c.Git
	withHistory.CacheDir += "-pulls" // the main copy has only the newest commits
	pulls, err := gitsync.OpenPulls(withHistory)
	if err != nil {
		return err
	}
	defer pulls.Close()
	r := &reviewer{
		Config:   c,
		store:    store,
		pulls:    pulls,
		turn:     turn,
		loader:   cmp.Or(c.Git.Loader, &load.Loader{}),
		retries:  map[string]retryState{},
		statuses: forge.Sender{Open: c.Forge},
		comments: map[int]commentTimes{},
	}
	work := health.PollingPullRequests(c.Git.Submodule(), c.Git.PollInterval())
	var lastErr error
	for {
		if err := store.Await(ctx, followsPullRequests); err != nil {
			return err
		}
		c.Git.Watchdog.Begin(work)
		err := r.poll(ctx)
		c.Git.Watchdog.Report(work, err)
		if err != nil && ctx.Err() == nil && err.Error() != fmt.Sprint(lastErr) {
			r.Log.Warn("cannot poll pull requests; none will be planned", "err", err)
		}
		lastErr = err
		if err := r.awaitPoll(ctx); err != nil {
			return err
		}
	}
}

// PromisedWork returns what Run reports to the Watchdog about one repository.
func PromisedWork(view state.Reader, submodule string, interval time.Duration) []health.Work {
	if !followsPullRequests(view) {
		return nil
	}
	return []health.Work{health.PollingPullRequests(submodule, interval)}
}

// followsPullRequests reports whether the cluster has applied a commit and follows pull requests.
func followsPullRequests(r state.Reader) bool {
	cluster := tables.Cluster(r)
	return cluster != nil && cluster.Status.Revision != "" && len(patternsOf(cluster)) > 0
}

// awaitPoll waits until the next poll is due or requested.
func (r *reviewer) awaitPoll(ctx context.Context) error {
	poll := r.Git.PollInterval()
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
		r.open.Next = time.Time{}
	case <-time.After(poll - pause):
	}
	return nil
}

// reviewer is the state for one repository.
type reviewer struct {
	Config
	store           *state.Store
	pulls           *gitsync.Pulls
	loader          *load.Loader
	turn            *semaphore.Weighted // held during a plan, so that all repositories together use one processor
	keyScanner      keyscan.Scanner
	reviewed        reviewedHeads         // nil until the record is read
	retries         map[string]retryState // failed reviews that await a retry, keyed by ref
	statuses        forge.Sender
	comments        map[int]commentTimes // by open pull request
	branchInputs    planInputs           // what branchPlans were computed from
	branchPlans     map[gitsync.Audience]*branchPlan
	open            forge.PullLister
	listedAt        plumbing.Hash // the branch's head when open was last fetched
	hasPendingTasks bool          // the last poll left tasks undone
}

// retryState holds the retry state of a failed review.
type retryState struct {
	head string        // see task
	wait time.Duration // current backoff
	next time.Time
}

// cluster returns the Cluster, with the branch and the running revision of the reviewer's repository.
func (r *reviewer) cluster(view state.Reader) *object.Cluster {
	cluster := *tables.Cluster(view)
	cluster.Status = *cluster.Status.Of(r.Git.Submodule())
	cluster.Status.Path = tables.StatusOf(view, "").Path // plans load the cluster's repository, too
	if running, ok := tables.RunningRevision(view, r.Git.Submodule()); ok {
		cluster.Status.Revision = running.Name
	}
	return &cluster
}

// poll reviews the pull requests that are due.
func (r *reviewer) poll(ctx context.Context) error {
	cluster := r.cluster(r.store.View())
	patterns := append([]string{queuePrefix(cluster.Status.Branch) + "*"}, patternsOf(cluster)...)
	base, refs, err := r.pulls.Poll(ctx, cluster.Status.Branch, patterns)
	if err != nil {
		return err
	}
	if err := r.loadReviewedHeads(ctx, refs); err != nil {
		return err
	}
	inputs, err := r.awaitBranch(ctx, base)
	if err != nil {
		return err
	}
	tasks, err := r.findTasks(ctx, refs, inputs)
	if err != nil {
		return err
	}
	cluster = r.cluster(r.store.View())
	nextPoll := time.Now().Add(r.Git.PollInterval())
	for _, t := range tasks {
		start := time.Now()
		err := r.postReview(ctx, cluster, inputs, t)
		took := time.Since(start)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil {
			r.scheduleRetry(t, err)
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

// awaitBranch gives the cluster time to process the branch's head, and returns what plans then depend on.
func (r *reviewer) awaitBranch(ctx context.Context, base plumbing.Hash) (planInputs, error) {
	isProcessed := func(now state.Reader) bool {
		head := tables.StatusOf(now, r.Git.Submodule()).Head
		return head == "" || head == base.String()
	}
	isSettled := func(now state.Reader) bool {
		return isProcessed(now) || checks.IsQueued(now, r.Git.Submodule(), base.String())
	}
	err := r.store.AwaitFor(ctx, r.Git.PollInterval()+activationTimeout, isSettled)
	view := r.store.View()
	return planInputs{
		branch:    r.cluster(view).Status.Branch,
		submodule: r.Git.Submodule(),
		commit:    base,
		revision:  r.cluster(view).Status.Revision,
		isRunning: tables.LatestRevision(view).Spec.CommitOf(r.Git.Submodule()) == base.String(),
		isNew:     !isProcessed(view),
	}, err
}

// findTasks returns the tasks that are due, most urgent first. It fails if the open pull requests are unknown,
// because a branch's status could then replace that of a pull request.
func (r *reviewer) findTasks(ctx context.Context, refs []gitsync.Pull, inputs planInputs) ([]task, error) {
	if len(refs) == 0 {
		return nil, r.dropConfirmations(ctx, inputs, nil)
	}
	if inputs.commit != r.listedAt { // a pull request has probably been merged
		r.open.Next, r.listedAt = time.Time{}, inputs.commit
	}
	host, err := r.Forge(inputs.submodule)
	if err != nil {
		return nil, err
	}
	open, err := r.open.List(ctx, host, r.Git.PollInterval())
	if err != nil {
		return nil, err
	}
	r.findDeletedComment(ctx, host, refs, open, inputs.branch)
	due := r.reviewed.dueTasks(refs, open, inputs, tables.Cluster(r.store.View()))
	return r.prioritize(due), r.dropConfirmations(ctx, inputs, open)
}

// loadReviewedHeads reads the reviewed heads from their ConfigMap. If the ConfigMap does not exist, it records the
// current heads as reviewed. Branches without a pull request may be long abandoned, so each is reviewed only at its
// next push.
func (r *reviewer) loadReviewedHeads(ctx context.Context, refs []gitsync.Pull) error {
	if r.reviewed != nil {
		return nil
	}
	reviewed, found := readReviewedHeads(r.store.View(), r.Git.Submodule())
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

// prioritize drops the tasks that await a retry. It sorts the remaining tasks: the merge queue first, then
// unreviewed commits, then by the age of their commit status, oldest first.
func (r *reviewer) prioritize(tasks []task) []task {
	tasks = slices.DeleteFunc(tasks, func(t task) bool {
		last := r.retries[t.Ref]
		return last.head == t.head && time.Now().Before(last.next)
	})
	order, sentAt := map[bool]int{true: 1}, map[string]time.Time{}
	for status, at := range r.statuses.Sent {
		sentAt[status.Commit] = at
	}
	slices.SortStableFunc(tasks, func(a, b task) int {
		return cmp.Or(
			a.queueRank()-b.queueRank(),
			order[a.reviewedBefore]-order[b.reviewedBefore],
			sentAt[a.Commit.String()].Compare(sentAt[b.Commit.String()]),
		)
	})
	return tasks
}

// markDone records that a task is done, and forgets the refs that no longer exist.
func (r *reviewer) markDone(ctx context.Context, t task, refs []gitsync.Pull) error {
	delete(r.retries, t.Ref)
	r.reviewed[t.Ref] = t.head
	exists := map[string]bool{}
	for _, ref := range refs {
		exists[ref.Ref], exists[ref.Commit.String()] = true, true
	}
	maps.DeleteFunc(r.reviewed, func(ref, _ string) bool { return !exists[ref] })
	maps.DeleteFunc(r.statuses.Sent, func(s forge.CommitStatus, _ time.Time) bool { return !exists[s.Commit] })
	maps.DeleteFunc(r.retries, func(ref string, _ retryState) bool { return !exists[ref] })
	return r.saveReviewedHeads(ctx, r.reviewed.pruned(refs))
}

// scheduleRetry schedules a retry of a failed review, with exponential backoff. New inputs end the wait.
func (r *reviewer) scheduleRetry(t task, err error) {
	retry := r.retries[t.Ref]
	if retry.head != t.head {
		retry = retryState{head: t.head}
	}
	retry.wait = retryBackoff.Next(retry.wait)
	retry.next = time.Now().Add(retry.wait)
	r.retries[t.Ref] = retry
	r.reviewed.outdate(t.Ref) // the status may have been set, so it is wrong if the last inputs return
	r.Log.Warn("cannot review pull request", "ref", t.Ref, "commit", t.Commit.String(), "err", err, "retry", retry.wait)
}
