package sched

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/volumes"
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

// Run binds Pods until ctx ends. Only the leader runs it. A Pod that fits on no node is tried again when a node changes
// in a way that matters or frees some room. The Pods of commits go where their forecast says; commits may be nil.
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
	r.signalFreed()
	g.Go(func() error { return follow(ctx, r, from, r.podChanged) })
	g.Go(func() error { return follow(ctx, r, from, r.nodeChanged) })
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
	parked  map[types.UID]attempt // Pods that fit on no node
	backlog backlog
	route   *route // of the newest commit

	wake  chan struct{} // capacity 1: a token, not a queue
	mu    sync.Mutex
	freed bool // parked Pods may fit now; guarded by mu
	moved bool // parked Pods with claims may fit now; guarded by mu
}

// attempt is the version of a Pod that fitted on no node.
type attempt struct {
	generation int64
	claims     bool // the Pod uses PersistentVolumeClaims
}

// signalFreed asks for a pass that tries the parked Pods again: there may be room for them now.
func (r *runner) signalFreed() {
	r.mu.Lock()
	r.freed = true
	r.mu.Unlock()
	r.signal()
}

// signalMoved asks for a pass that tries the parked Pods with claims again: there may be volumes for them now.
func (r *runner) signalMoved() {
	r.mu.Lock()
	r.moved = true
	r.mu.Unlock()
	r.signal()
}

// signal asks for a pass.
func (r *runner) signal() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// unpark forgets the parked Pods that may fit now, so that they are tried again.
func (r *runner) unpark() {
	r.mu.Lock()
	freed, moved := r.freed, r.moved
	r.freed, r.moved = false, false
	r.mu.Unlock()
	maps.DeleteFunc(r.parked, func(_ types.UID, a attempt) bool { return freed || moved && a.claims })
}

// follow calls changed for every change of T after the given version.
func follow[T object.Object](ctx context.Context, r *runner, after state.Version, changed func(state.Change[T])) error {
	feed := state.Changes[T](r.store, after)
	buf := make([]state.Change[T], 64)
	for {
		n, err := feed.Next(ctx, buf)
		if errors.Is(err, state.ErrCompacted) {
			feed = state.Changes[T](r.store, r.store.View().Version)
			r.signalFreed()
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

func (r *runner) podChanged(c state.Change[*corev1.Pod]) {
	switch {
	case usesNode(c.Old) && !usesNode(c.New):
		r.signalFreed()
	case c.Old != nil && volumes.Using(c.Old) && (c.New == nil || !volumes.Using(c.New)):
		r.signalMoved() // it had failed before its containers ended
	case c.New == nil && c.Old.Spec.NodeName == "": // It may be parked and must be forgotten.
		r.signal()
	case c.New == nil || !needsNode(c.New):
	case c.Old == nil || c.Old.Generation != c.New.Generation || !needsNode(c.Old):
		r.signal()
	}
}

// usesNode reports whether the Pod, which may be nil, takes room on a node.
func usesNode(p *corev1.Pod) bool {
	return p != nil && p.Spec.NodeName != "" && !object.PodFinished(p)
}

func (r *runner) nodeChanged(c state.Change[*corev1.Node]) {
	if c.Old == nil || c.New == nil || nodeMatters(c.Old, c.New) {
		r.signalFreed()
	}
}

// storageChanged returns a function that tries Pods with claims again after a change of claims, volumes or classes.
func storageChanged[T object.Object](r *runner) func(state.Change[T]) {
	return func(c state.Change[T]) {
		if !c.StatusAlone() {
			r.signalMoved()
		}
	}
}

// nodeMatters reports whether a Pod may now fit on the node that did not before, or be rejected for another reason.
func nodeMatters(before, after *corev1.Node) bool {
	return object.NodeReady(before) != object.NodeReady(after) ||
		before.Spec.Unschedulable != after.Spec.Unschedulable ||
		!maps.Equal(before.Labels, after.Labels) ||
		!slices.EqualFunc(before.Spec.Taints, after.Spec.Taints, sameTaint) ||
		!apiequality.Semantic.DeepEqual(before.Status.Allocatable, after.Status.Allocatable)
}

// sameTaint compares all that scheduling depends on, which is not the time.
func sameTaint(a, b corev1.Taint) bool {
	return a.Key == b.Key && a.Value == b.Value && a.Effect == b.Effect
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
			r.signalFreed()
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
		r.parked[u.Pod.UID] = attempt{generation: u.Pod.Generation, claims: object.UsesClaims(u.Pod)}
	}
	more = r.backlog.more || len(r.backlog.pods) > 0
	if !more {
		r.backlog = backlog{} // A view keeps a whole snapshot in memory.
	}
	return result, more, nil
}

func (r *runner) report(result Result, took time.Duration) {
	r.metrics.waiting.Set(float64(len(r.parked)))
	if result.empty() {
		return
	}
	r.metrics.passes.Observe(took.Seconds())
	r.metrics.bound.Add(float64(result.Bound))
	r.log.Debug("pass", "bound", result.Bound, "unschedulable", len(result.Unschedulable), "took", took)
}
