package gitsync

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/mainstay-cluster/mainstay/gitsync/checks"
	"github.com/mainstay-cluster/mainstay/gitsync/submodules"
	"github.com/mainstay-cluster/mainstay/gitsync/verify"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/manifest/fetch"
	"github.com/mainstay-cluster/mainstay/manifest/keyscan"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// localPollInterval is how often a watched local repository is polled. Polling is still needed because network file
	// systems send no events. A poll reads only two small files.
	localPollInterval = 5 * time.Second
	// unwatchedPollInterval is how often a local repository is polled if it cannot be watched.
	unwatchedPollInterval = time.Second
	// writeRetryDelay is how long to wait after a failed write to the store.
	writeRetryDelay = time.Second
	// minRequestedPollInterval is the minimum time between two polls triggered by Config.PollNow.
	minRequestedPollInterval = time.Second
)

// An error is reported only if it persists after the first retry, because a ref may have been in mid-update.
var (
	localBackoff  = backoff.Exponential{First: 100 * time.Millisecond, Max: 5 * time.Second}
	remoteBackoff = backoff.Exponential{First: time.Second, Max: time.Minute}
)

// watchBackoff delays the restart of a failed watch.
var watchBackoff = backoff.Exponential{First: 100 * time.Millisecond, Max: time.Minute}

// Follow keeps the store at the head of the branch until ctx is done, and returns the cause. Only the leader runs
// Follow. It starts when the store accepts writes, and writes nothing for a head that is already active. A commit that
// cannot be activated becomes a Rejected Revision. If the repository cannot be read, the Cluster's status.error says
// why, and nothing else changes.
func Follow(ctx context.Context, c Config, store *state.Store, metrics *Metrics, log *slog.Logger) error {
	f, err := newFollower(c, store, metrics, log)
	if err != nil {
		return err
	}
	if err := store.WaitForLeadership(ctx); err != nil {
		return err
	}
	if err := f.redactOldRevisions(ctx); err != nil && ctx.Err() == nil {
		f.log.Warn("cannot redact possible secrets in older revisions", "err", err) // the next leader tries again
	}
	f.behindSince = &metrics.behindSince
	f.afterPoll = func(ctx context.Context, tip head) error {
		if f.isActive(tip) {
			f.removeUnusedCaches(store.View())
		}
		return f.scanForKeys(ctx, tip)
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return f.forwardPollRequests(ctx) })
	before := store.View().Version
	g.Go(func() error { return f.observeRevisions(ctx, before) })
	g.Go(func() error { return f.applier.recordEffects(ctx) })
	g.Go(func() error { return f.branchWatcher.watchBranches(ctx) })
	g.Go(func() error { return f.followSubmodules(ctx) })
	g.Go(func() error { return f.follow(ctx) })
	return g.Wait()
}

// follow follows one repository until ctx is done.
func (f *follower) follow(ctx context.Context) error {
	defer f.repository.Close()
	defer f.downloader.running.Wait()
	g, ctx := errgroup.WithContext(ctx)
	if f.isLocal() {
		g.Go(func() error { return f.watch(ctx) })
	}
	g.Go(func() error { return f.run(ctx) })
	return g.Wait()
}

// syncEnv is what all stages share for one repository. It never changes.
type syncEnv struct {
	Config
	repo    string // the location for display, without credentials
	store   *state.Store
	metrics *Metrics
	log     *slog.Logger
}

// follower chooses the commit to deploy, and when. It passes that to commits, and the result to applier. RollBack needs
// none of them. Any goroutine may use wake and watching, but only run's may use the other mutable fields.
type follower struct {
	*syncEnv
	commits       *commitLoader
	applier       *applier
	branchWatcher *branchWatcher

	repository   repository
	wake         chan struct{} // capacity 1: a token, not a queue
	startedAt    time.Time
	watching     atomic.Bool
	limiter      activationLimiter
	downloader   downloader
	syncedHead   plumbing.Hash   // the last head that was activated or rejected
	rejectedBy   *verify.Signers // the keys that did not trust syncedHead, or nil
	failure      error           // of the current poll, without credentials
	failures     int             // number of consecutive failures
	failingSince time.Time       // when the first of those failures occurred
	inSyncAt     time.Time       // of the last poll; zero if it did not find the active commit
	loggedError  string          // the last error logged; "" after a success

	checks    checks.Poller
	checkedAt time.Time
	queueHead plumbing.Hash // a head that is known to contain all queued commits

	behindSince *atomic.Pointer[time.Time]        // when the branch got ahead of the cluster; holds nil while in sync
	afterPoll   func(context.Context, head) error // runs after each poll that has succeeded

	keyScanner  keyscan.Scanner
	scannedHead plumbing.Hash

	submodules submodules.Group
	baseLog    *slog.Logger        // without this repository's name
	turn       *semaphore.Weighted // the followers of all repositories load and store one at a time, in order
	synced     otherRepositories   // for syncedHead
	keptCommit plumbing.Hash       // see keepRunningCommit

	cancelledLoads int // consecutive loads that a newer head has cancelled
}

func newFollower(c Config, store *state.Store, metrics *Metrics, log *slog.Logger) (*follower, error) {
	repo, err := c.Location()
	if err != nil {
		return nil, err
	}
	if c.Path, err = c.directory(); err != nil {
		return nil, err
	}
	c.keep = func() []plumbing.Hash { return neededCommits(store.View(), c.submodule) }
	src, err := openRepository(c)
	if err != nil {
		return nil, err
	}
	c.ClusterLock = cmp.Or(c.ClusterLock, semaphore.NewWeighted(1))
	env := &syncEnv{
		Config:  c,
		repo:    repo,
		store:   store,
		metrics: metrics,
		log:     log.With("repo", repo),
	}
	branches := &branchWatcher{syncEnv: env, loader: cmp.Or(c.Loader, &load.Loader{})}
	return &follower{
		syncEnv:       env,
		commits:       &commitLoader{syncEnv: env, repository: src, loader: branches.loader, branchWatcher: branches},
		applier:       &applier{syncEnv: env, effects: make(chan effectJob, maxEffectJobs)},
		branchWatcher: branches,
		repository:    src,
		checks:        checks.Poller{Open: c.OpenChecks, Repo: c.checkedRepository()},
		baseLog:       log,
		turn:          semaphore.NewWeighted(1),
		downloader:    downloader{config: c},
		wake:          make(chan struct{}, 1),
		startedAt:     time.Now(),
		behindSince:   new(atomic.Pointer[time.Time]),
		afterPoll:     func(context.Context, head) error { return nil },
	}, nil
}

// isLocal reports whether the repository is on this host, so that it can be watched and is cheap to poll.
func (f *follower) isLocal() bool {
	_, remote := f.repository.(*remoteRepository)
	return !remote
}

// watch watches the repository, and restarts the watch when it fails. Meanwhile polling still finds every change, only
// later.
func (f *follower) watch(ctx context.Context) error {
	for wait := watchBackoff.First; ; wait = watchBackoff.Next(wait) {
		// Open a second handle, because run uses the first one concurrently.
		src, err := openRepository(f.Config)
		if err != nil {
			return err
		}
		f.watching.Store(true)
		err = src.watch(ctx, f.wake)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		f.watching.Store(false)
		wakeup.Send(f.wake)
		if wait == watchBackoff.First {
			f.log.Warn("cannot watch repository; polling instead", "err", err, "every", unwatchedPollInterval)
		}
		if !backoff.Sleep(ctx, wait) {
			return context.Cause(ctx)
		}
	}
}

// forwardPollRequests turns requests on Config.PollNow into wake-ups, at most one per minRequestedPollInterval.
func (f *follower) forwardPollRequests(ctx context.Context) error {
	for {
		select {
		case <-f.PollNow:
			wakeup.Send(f.wake)
			f.submodules.WakeAll()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if !backoff.Sleep(ctx, minRequestedPollInterval) {
			return context.Cause(ctx)
		}
	}
}

// run checks the branch's head whenever it is woken or a poll is due.
func (f *follower) run(ctx context.Context) error {
	for {
		f.failure = nil
		wait := f.syncOnce(ctx)
		f.Watchdog.Report(f.work(), f.failure)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		select {
		case <-ctx.Done():
		case <-f.wake:
			f.checks.IsRequested = true
		case <-time.After(wait):
		}
	}
}

func (f *follower) work() health.Work { return health.PollingRepository(f.submodule, f.PollInterval()) }

// syncOnce looks up the head, processes it if it is new, and returns how long to wait for the next poll.
func (f *follower) syncOnce(ctx context.Context) time.Duration {
	f.commits.recallClusterKey(ctx)
	tip, err := f.repository.head(ctx, f.branch())
	f.reportInSync(ctx, tip)
	if err == nil {
		f.Watchdog.Begin(f.work())                       // a fetch or a load may follow
		if err := f.keepRunningCommit(ctx); err != nil { // a new head may make it unnecessary
			f.log.Debug("fetch the running commit", "err", err)
		}
	}
	switch {
	case err != nil:
		return f.handleFailure(ctx, "look", err)
	case tip.hash == f.syncedHead && !f.signersChanged() && !f.mayGoNow(ctx, tip):
		return f.advanceQueue(ctx, tip)
	}
	now := time.Now()
	f.behindSince.CompareAndSwap(nil, &now)
	if wait := f.limiter.reserve(now); wait > 0 {
		return wait // heads that are superseded during the wait are skipped
	}
	if err := f.dropRewritten(ctx, tip); err != nil { // the head does not depend on it, and advanceQueue tries again
		f.log.Debug("compare the queue with the branch", "err", err)
	}
	if step, err := f.syncCommit(ctx, tip, *f.behindSince.Load()); err != nil {
		return f.handleSyncError(ctx, tip, step, err)
	}
	f.syncedHead = tip.hash
	return f.advanceQueue(ctx, tip)
}

// handleSyncError returns how long to wait after an error of syncCommit.
func (f *follower) handleSyncError(ctx context.Context, tip head, step string, err error) time.Duration {
	if errors.Is(err, errSuperseded) {
		return 0
	}
	if down, ok := errors.AsType[*fetch.HostError](err); ok {
		return f.awaitHost(ctx, tip, down)
	}
	return f.handleFailure(ctx, step, err)
}

// branch returns the configured branch, or else the branch that the cluster already follows. Changing the repository's
// HEAD therefore does not switch branches. It returns "" if neither is known yet.
func (f *follower) branch() string {
	if f.Branch != "" {
		return f.Branch
	}
	if cluster := tables.Cluster(f.store.View()); cluster != nil && cluster.Status.Repo == f.repo {
		return cluster.Status.Branch
	}
	return ""
}

// handleSuccess clears earlier errors and returns the time to the next poll.
func (f *follower) handleSuccess(ctx context.Context, tip head) time.Duration {
	f.behindSince.Store(nil)
	f.downloader.switchTo(plumbing.ZeroHash)
	if f.loggedError != "" {
		f.log.Info("repository is readable again", "branch", tip.branch, "commit", shortHash(tip.hash))
	}
	f.failures = 0
	f.loggedError = ""
	if err := errors.Join(f.clearError(ctx, tip), f.afterPoll(ctx, tip)); err != nil {
		f.log.Debug("record the head", "err", err)
		return writeRetryDelay
	}
	switch {
	case !f.isLocal():
		return f.PollInterval()
	case f.watching.Load():
		return min(localPollInterval, f.PollInterval())
	}
	return min(unwatchedPollInterval, f.PollInterval())
}

// handleFailure returns how long to wait before a retry. It records the error only if the first retry has failed too.
func (f *follower) handleFailure(ctx context.Context, step string, err error) time.Duration {
	text := withoutUserinfo(err.Error())
	f.failure = errors.New(sanitizeText(text))
	if ctx.Err() != nil || errors.Is(err, state.ErrNotLeader) {
		return writeRetryDelay
	}
	f.failures++
	if f.failures == 1 {
		f.failingSince = time.Now()
	}
	f.metrics.errors.WithLabelValues(step).Inc()
	retry := remoteBackoff
	if f.isLocal() {
		retry = localBackoff
	}
	wait := retry.Delay(f.failures)
	if remaining := retry.First - time.Since(f.failingSince); remaining > 0 {
		return remaining
	}
	if text != f.loggedError {
		f.loggedError = text
		f.log.Warn("cannot sync repository; keeping the active revision", "step", step, "err", text, "retry", wait)
	}
	if err := f.recordError(ctx, text); err != nil {
		f.log.Debug("record the error", "err", err)
	}
	return wait
}

// activationLimiter limits how often commits are activated: a burst of activationBurst, then one per
// activationInterval. The zero value is ready to use.
type activationLimiter struct {
	fullAt time.Time // when the whole burst is available again
}

const (
	activationBurst    = 3
	activationInterval = time.Second
)

// reserve returns how long to wait before the next activation. If the wait is 0, reserve counts the activation.
func (l *activationLimiter) reserve(now time.Time) time.Duration {
	if l.fullAt.Before(now) {
		l.fullAt = now
	}
	if wait := l.fullAt.Sub(now) - (activationBurst-1)*activationInterval; wait > 0 {
		return wait
	}
	l.fullAt = l.fullAt.Add(activationInterval)
	return 0
}

func shortHash(hash plumbing.Hash) string { return hash.String()[:object.RevisionNameLen] }
