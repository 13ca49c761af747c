package sched

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// gather is the pause between two passes, so that a burst of Pods shares a transaction. The first Pod after a quiet
	// time is placed at once.
	gather = 50 * time.Millisecond
	// perTransaction limits the Pods of one transaction, so that other writers get their turn.
	perTransaction = 500
	// perView limits the Pods that are placed on one view, in several transactions. Making a view of thousands of nodes
	// takes as long as placing hundreds of Pods.
	perView = 10 * perTransaction
	// retry is the pause after a pass that could not be written.
	retry = time.Second
)

// Run binds Pods until ctx ends. Only the leader runs it. A Pod that fits on no node is tried again after a change that
// can matter to it. The Pods of commits go where their forecast says; commits may be nil.
func Run(ctx context.Context, s *state.Store, commits Commits, log *slog.Logger, m *Metrics) error {
	r := &runner{
		store:   s,
		commits: commits,
		log:     log,
		metrics: m,
		memo:    newMemo(),
		parked:  map[types.UID]attempt{},
		wake:    make(chan struct{}, 1),
	}
	g, ctx := errgroup.WithContext(ctx)
	from := s.View().Version
	r.tell(roomFreed)
	g.Go(func() error { return follow(ctx, r, from, r.podChanged) })
	g.Go(func() error { return follow(ctx, r, from, r.nodeChanged) })
	g.Go(func() error { return follow(ctx, r, from, r.namespaceChanged) })
	g.Go(func() error { return follow(ctx, r, from, r.budgetChanged) })
	g.Go(func() error { return follow(ctx, r, from, storageChanged[*corev1.PersistentVolumeClaim](r)) })
	g.Go(func() error { return follow(ctx, r, from, storageChanged[*corev1.PersistentVolume](r)) })
	g.Go(func() error { return follow(ctx, r, from, storageChanged[*storagev1.StorageClass](r)) })
	g.Go(func() error { return follow(ctx, r, from, storageChanged[*object.Cluster](r)) })
	g.Go(func() error { return r.loop(ctx) })
	return g.Wait()
}

type runner struct {
	store   *state.Store
	commits Commits
	log     *slog.Logger
	metrics *Metrics

	// Only loop uses these.
	memo    *memo
	parked  map[types.UID]attempt // Pods that fit on no node, or have scheduling gates
	backlog backlog
	route   *route // of the newest commit

	wake    chan struct{} // capacity 1: a token, not a queue
	mu      sync.Mutex
	news    news // what has happened since the last pass began; guarded by mu
	awaited news // what parked Pods are waiting for; guarded by mu
}

// follow calls changed for every change of T after the given version.
func follow[T object.Object](ctx context.Context, r *runner, after state.Version, changed func(state.Change[T])) error {
	feed := state.Changes[T](r.store, after)
	buf := make([]state.Change[T], 64)
	for {
		n, err := feed.Next(ctx, buf)
		if errors.Is(err, state.ErrCompacted) {
			feed = state.Changes[T](r.store, r.store.View().Version)
			r.tell(roomFreed)
			continue
		}
		if err != nil {
			return err
		}
		for _, c := range buf[:n] {
			changed(c)
		}
	}
}

func (r *runner) loop(ctx context.Context) error {
	for {
		select {
		case <-r.wake:
		case forecast := <-r.commits: // Simulate the commit while it is being stored.
			r.route = newRoute(forecast(ctx), time.Now())
			continue
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		pause := gather
		if err := r.pass(ctx); err != nil {
			if ctx.Err() != nil || errors.Is(err, state.ErrNotLeader) {
				return err
			}
			r.log.Warn("Pods not bound; trying again", "err", err, "in", retry)
			r.tell(roomFreed)
			pause = retry
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// pass places every Pod that needs a node and is not parked.
func (r *runner) pass(ctx context.Context) error {
	r.unpark()
	for {
		start := time.Now()
		result, more, err := r.batch(ctx)
		if err != nil {
			return err
		}
		r.report(result, time.Since(start))
		if !more {
			r.await()
			return nil
		}
	}
}

// backlog is a view of the cluster and the Pods still to be placed on it.
type backlog struct {
	view *View // nil if there are no Pods
	pods []*corev1.Pod
	more bool // there are more Pods than one view is used for
}

// refresh fills the backlog from the current state of the store, and forgets parked Pods that have changed or are gone.
func (r *runner) refresh(ctx context.Context) {
	snap := r.store.View()
	select {
	case forecast := <-r.commits: // The snapshot may already have Pods of this commit.
		r.route = newRoute(forecast(ctx), time.Now())
	default:
	}
	parked := map[types.UID]attempt{}
	pods := pending(snap, func(p *corev1.Pod) bool {
		tried, known := r.parked[p.UID]
		if !known || tried.generation != p.Generation {
			return false
		}
		parked[p.UID] = tried
		return true
	})
	r.parked = parked
	r.backlog = backlog{pods: pods[:min(len(pods), perView)], more: len(pods) > perView}
	if len(pods) > 0 {
		r.memo.rotate()
		r.backlog.view = newView(snap, r.memo)
		r.route = r.route.on(r.backlog.view, time.Now())
		r.backlog.view.route = r.route
	}
}

// batch places as many Pods as one transaction takes; more reports whether some are left for the next. If one of these
// Pods or their nodes has changed since the view was made, the transaction conflicts and is tried on a new view.
func (r *runner) batch(ctx context.Context) (result Result, more bool, err error) {
	if len(r.backlog.pods) == 0 {
		r.refresh(ctx)
	}
	var pods []*corev1.Pod
	conflict := false
	_, err = r.store.Update(ctx, func(tx *state.Txn) error {
		if conflict {
			r.refresh(ctx)
		}
		conflict = true // if this function is called again
		result = Result{}
		pods = r.backlog.pods[:min(len(r.backlog.pods), perTransaction)]
		if len(pods) > 0 {
			result = bind(tx, r.backlog.view, pods, time.Now())
		}
		return nil
	})
	if err != nil {
		r.backlog = backlog{}
		return Result{}, false, fmt.Errorf("bind: %w", err)
	}
	r.backlog.pods = r.backlog.pods[len(pods):]
	if len(pods) > 0 {
		r.route.stored()
	}
	if result.held {
		r.signal()
	}
	for _, u := range result.Unschedulable {
		r.parked[u.Pod.UID] = attempt{generation: u.Pod.Generation, awaits: u.awaits}
	}
	for _, p := range result.gated {
		r.parked[p.UID] = attempt{generation: p.Generation}
	}
	more = r.backlog.more || len(r.backlog.pods) > 0
	if !more {
		r.backlog = backlog{} // A view keeps a whole snapshot in memory.
	}
	return result, more, nil
}

func (r *runner) report(result Result, took time.Duration) {
	waiting := 0
	for _, a := range r.parked {
		if a.awaits != 0 {
			waiting++
		}
	}
	r.metrics.waiting.Set(float64(waiting))
	if result.empty() {
		return
	}
	r.metrics.passes.Observe(took.Seconds())
	r.metrics.bound.Add(float64(result.Bound))
	for _, p := range result.Preempted {
		r.log.Info("pod preempted", "pod", state.KeyOf(p.Victim), "by", state.KeyOf(p.By))
	}
	r.log.Debug("pass", "bound", result.Bound, "unschedulable", len(result.Unschedulable), "took", took)
}
