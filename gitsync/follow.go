package gitsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/gitsync/load"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// localPoll is how often a local repository is polled even while it is watched. Network file systems send no
	// events, and a poll only reads two small files.
	localPoll = 5 * time.Second
	// localPollUnwatched is how often it is polled if it cannot be watched.
	localPollUnwatched = time.Second
	// An error is reported only if it persists after the first retry, because a reference may have been in mid-update.
	firstRetryLocal  = 100 * time.Millisecond
	firstRetryRemote = time.Second
	maxRetryLocal    = 5 * time.Second
	maxRetryRemote   = time.Minute
	// lookPause is the minimum time between two polls triggered by Config.Look.
	lookPause = time.Second
)

// Follow keeps the store at the head of the branch until ctx ends, and returns the cause. Only the leader runs it: it
// starts when the store takes writes, and writes nothing for a head that is active already. A commit that cannot be
// activated becomes a Rejected Revision. If the repository cannot be read, the Cluster's status.error says why, and
// nothing else changes.
func Follow(ctx context.Context, c Config, store *state.Store, metrics *Metrics, log *slog.Logger) error {
	f, err := newFollower(c, store, metrics, log)
	if err != nil {
		return err
	}
	defer f.repository.Close()
	if err := store.Leading(ctx); err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	if f.isLocal() {
		g.Go(func() error { return f.watch(ctx) })
	}
	g.Go(func() error { return f.forwardLooks(ctx) })
	before := store.View().Version
	g.Go(func() error { return f.timeConvergence(ctx, before) })
	g.Go(func() error { return f.recordEffects(ctx) })
	g.Go(func() error { return f.run(ctx) })
	return g.Wait()
}

// follower is the state of one call of Follow. Only run's goroutine may use it, except for the channels.
type follower struct {
	Config
	repository  repository
	repo        string // the location for display, without credentials
	store       *state.Store
	metrics     *Metrics
	log         *slog.Logger
	loader      *load.Loader
	hints       chan struct{}  // capacity 1: a token, not a queue
	watchWorks  chan bool      // capacity 1: the newest value
	effects     chan effectJob // capacity maxEffectJobs
	watching    bool
	pace        pace
	done        plumbing.Hash // the last head that was activated or rejected
	failures    int           // number of consecutive failures
	failing     time.Time     // time of the first of them, if failures > 0
	loggedError string        // "" if the last step succeeded
}

func newFollower(c Config, store *state.Store, metrics *Metrics, log *slog.Logger) (*follower, error) {
	repo, err := c.Location()
	if err != nil {
		return nil, err
	}
	if c.Path, err = c.directory(); err != nil {
		return nil, err
	}
	src, err := open(c)
	if err != nil {
		return nil, err
	}
	return &follower{
		Config:     c,
		repository: src,
		repo:       repo,
		store:      store,
		metrics:    metrics,
		log:        log.With("repo", repo),
		loader:     cmp.Or(c.Loader, &load.Loader{}),
		hints:      make(chan struct{}, 1),
		watchWorks: make(chan bool, 1),
		effects:    make(chan effectJob, maxEffectJobs),
	}, nil
}

// isLocal reports whether the repository is on this machine, so that it can be watched and is cheap to poll.
func (f *follower) isLocal() bool {
	_, remote := f.repository.(*remoteRepository)
	return !remote
}

// watch watches the repository, and restarts the watch when it fails. Meanwhile polling still finds every change, only
// later.
func (f *follower) watch(ctx context.Context) error {
	for wait := firstRetryLocal; ; wait = min(2*wait, maxRetryRemote) {
		// Open a second handle, because run uses the first one concurrently.
		src, err := open(f.Config)
		if err != nil {
			return err
		}
		put(f.watchWorks, true)
		err = src.watch(ctx, f.hints)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		put(f.watchWorks, false)
		hint(f.hints)
		if wait == firstRetryLocal {
			f.log.Warn("repository cannot be watched, polling instead", "err", err, "every", localPollUnwatched)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(wait):
		}
	}
}

// forwardLooks turns requests on Config.Look into hints, at most one per lookPause.
func (f *follower) forwardLooks(ctx context.Context) error {
	for {
		select {
		case <-f.Look:
			hint(f.hints)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		select {
		case <-time.After(lookPause):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// put replaces the value in a channel of capacity 1. There must be only one sender.
func put[T any](to chan T, newest T) {
	select {
	case <-to:
	default:
	}
	to <- newest
}

// run checks the branch's head whenever there is a hint or a poll is due.
func (f *follower) run(ctx context.Context) error {
	if err := f.removeQuotedValues(ctx); err != nil && ctx.Err() == nil {
		f.log.Warn("older revisions still repeat values that may be secret", "err", err) // the next leader tries again
	}
	for {
		wait := f.step(ctx)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		timer := time.NewTimer(wait)
		select {
		case <-ctx.Done():
		case <-f.hints:
		case f.watching = <-f.watchWorks:
		case <-timer.C:
		}
		timer.Stop()
	}
}

// step looks up the head, processes it if it is new, and returns how long to wait for the next poll.
func (f *follower) step(ctx context.Context) time.Duration {
	at, err := f.repository.head(ctx, f.branch())
	switch {
	case err != nil:
		return f.failed(ctx, "look", err)
	case at.hash == f.done:
		return f.succeeded(ctx, at)
	}
	now := time.Now()
	since := f.metrics.startLag(now)
	if wait := f.pace.wait(now); wait > 0 {
		return wait // heads that are replaced meanwhile are skipped
	}
	if step, err := f.take(ctx, at, since); err != nil {
		return f.failed(ctx, step, err)
	}
	f.done = at.hash
	return f.succeeded(ctx, at)
}

// branch returns the configured branch or else the one that the cluster already follows, so a change of the
// repository's HEAD does not switch branches. It returns "" if neither is known yet.
func (f *follower) branch() string {
	if f.Branch != "" {
		return f.Branch
	}
	if cluster := tables.Cluster(f.store.View()); cluster != nil && cluster.Status.Repo == f.repo {
		return cluster.Status.Branch
	}
	return ""
}

// succeeded clears earlier errors and returns the time to the next poll.
func (f *follower) succeeded(ctx context.Context, at head) time.Duration {
	f.metrics.endLag()
	if f.loggedError != "" {
		f.log.Info("repository can be read again", "branch", at.branch, "commit", short(at.hash))
	}
	f.failures = 0
	f.loggedError = ""
	if err := f.recordHead(ctx, at); err != nil {
		f.log.Debug("record the head", "err", err)
		return firstRetryRemote
	}
	switch {
	case !f.isLocal():
		return f.poll()
	case f.watching:
		return min(localPoll, f.poll())
	}
	return min(localPollUnwatched, f.poll())
}

// failed returns how long to wait before a retry. It records the error once it persists after the first retry.
func (f *follower) failed(ctx context.Context, step string, err error) time.Duration {
	if ctx.Err() != nil || errors.Is(err, state.ErrNotLeader) {
		return firstRetryRemote
	}
	if f.failures++; f.failures == 1 {
		f.failing = time.Now()
	}
	f.metrics.errors.WithLabelValues(step).Inc()
	first, most := firstRetryRemote, maxRetryRemote
	if f.isLocal() {
		first, most = firstRetryLocal, maxRetryLocal
	}
	wait := min(first<<min(f.failures-1, 16), most)
	if early := first - time.Since(f.failing); early > 0 {
		return early
	}
	text := redact(err.Error())
	if text != f.loggedError {
		f.loggedError = text
		f.log.Warn("repository cannot be read; the active revision stays", "step", step, "err", text, "retry", wait)
	}
	if err := f.recordError(ctx, text); err != nil {
		f.log.Debug("record the error", "err", err)
	}
	return wait
}

// pace limits how often commits are activated: paceBurst at once, then one per paceInterval. The zero value is ready.
type pace struct {
	full time.Time // when the whole burst is available again
}

const (
	paceBurst    = 3
	paceInterval = time.Second
)

// wait returns how long to wait before the next activation. If that is 0, the activation is counted.
func (p *pace) wait(now time.Time) time.Duration {
	if p.full.Before(now) {
		p.full = now
	}
	if over := p.full.Sub(now) - (paceBurst-1)*paceInterval; over > 0 {
		return over
	}
	p.full = p.full.Add(paceInterval)
	return 0
}

func short(hash plumbing.Hash) string { return hash.String()[:RevisionNameLen] }

// reread calls fn with the commit of a head. If that fails, it opens or fetches the repository again and calls fn once
// more: the repository may have been repacked meanwhile, or its copy may be damaged.
func (f *follower) reread(ctx context.Context, at head, fn func(commit) error) error {
	err := errors.New("not read")
	for _, fresh := range []freshness{asItIs, rebuilt} {
		objects, openErr := f.repository.objects(ctx, at, fresh)
		if openErr != nil {
			return openErr
		}
		c, readErr := readCommit(objects, at)
		if err = readErr; err == nil {
			err = fn(c)
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
	}
	return fmt.Errorf("read commit %s: %w", short(at.hash), err)
}
