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

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// batchInterval is the pause between two passes, so that a burst of Pods shares a transaction. The first Pod after
	// an idle period is placed immediately.
	batchInterval = 50 * time.Millisecond
	// emptyPassInterval follows a pass that had no Pod. A Pod's exit causes one, just before its successor arrives.
	emptyPassInterval = time.Millisecond
	// maxPodsPerTxn limits the Pods of one transaction, so that other writers get their turn.
	maxPodsPerTxn = 500
	// maxPodsPerView limits the Pods that are placed on one view, in several transactions. Building a view of thousands
	// of nodes takes as long as placing hundreds of Pods.
	maxPodsPerView = 10 * maxPodsPerTxn
	// retryDelay is the pause after a pass whose transaction failed.
	retryDelay = time.Second
)

// Run binds Pods until ctx is done. Only the leader runs it. A Pod that fits on no node is retried after a change that
// may affect it. The Pods of a commit go to the nodes in its forecast; commits may be nil.
func Run(ctx context.Context, store *state.Store, commits Commits, log *slog.Logger, m *Metrics) error {
	s := &scheduler{
		store:         store,
		commits:       commits,
		log:           log,
		metrics:       m,
		cache:         newRequirementsCache(),
		unschedulable: map[types.UID]unschedulablePod{},
		wake:          make(chan struct{}, 1),
	}
	g, ctx := errgroup.WithContext(ctx)
	from := store.View().Version
	s.notify(eventResourcesFreed)
	g.Go(func() error { return watch(ctx, s, from, s.podChanged) })
	g.Go(func() error { return watch(ctx, s, from, s.nodeChanged) })
	g.Go(func() error { return watch(ctx, s, from, s.namespaceChanged) })
	g.Go(func() error { return watch(ctx, s, from, s.budgetChanged) })
	g.Go(func() error { return watch(ctx, s, from, storageChanged[*corev1.PersistentVolumeClaim](s)) })
	g.Go(func() error { return watch(ctx, s, from, storageChanged[*corev1.PersistentVolume](s)) })
	g.Go(func() error { return watch(ctx, s, from, storageChanged[*storagev1.StorageClass](s)) })
	g.Go(func() error { return watch(ctx, s, from, storageChanged[*object.Cluster](s)) })
	g.Go(func() error { return watch(ctx, s, from, s.taskChanged) })
	g.Go(func() error { return s.loop(ctx) })
	return g.Wait()
}

type scheduler struct {
	store   *state.Store
	commits Commits
	log     *slog.Logger
	metrics *Metrics

	// Only loop uses these.
	cache         *requirementsCache
	unschedulable map[types.UID]unschedulablePod // Pods that fit on no node, or have scheduling gates
	backlog       backlog
	forecast      *forecastTracker // tracks the forecast of the newest commit

	wake    chan struct{} // capacity 1: a token, not a queue
	mu      sync.Mutex
	events  clusterEvents // what has happened since the last pass began; guarded by mu
	retryOn clusterEvents // what unschedulable Pods are waiting for; guarded by mu
}

// watch calls changed for every change of T after the given version.
func watch[T object.Object](
	ctx context.Context, s *scheduler, after state.Version, changed func(state.Change[T]),
) error {
	return state.Follow(ctx, s.store, after, changed, func(*state.Snapshot) { s.notify(eventResourcesFreed) })
}

func (s *scheduler) loop(ctx context.Context) error {
	for {
		select {
		case <-s.wake:
		case forecast := <-s.commits: // Simulate the commit while it is being stored.
			s.forecast = newForecastTracker(forecast(ctx), time.Now())
			continue
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		delay := batchInterval
		if !hasPendingPods(s.store.View()) {
			delay = emptyPassInterval
		}
		if err := s.schedulePending(ctx); err != nil {
			if ctx.Err() != nil || errors.Is(err, state.ErrNotLeader) {
				return err
			}
			s.log.Warn("cannot bind Pods; retrying", "err", err, "in", retryDelay)
			s.notify(eventResourcesFreed)
			delay = retryDelay
		}
		if !backoff.Sleep(ctx, delay) {
			return context.Cause(ctx)
		}
	}
}

// schedulePending places every Pod that needs a node and is not known to be unschedulable.
func (s *scheduler) schedulePending(ctx context.Context) error {
	s.requeueUnschedulable()
	for {
		start := time.Now()
		result, more, err := s.scheduleBatch(ctx)
		if err != nil {
			return err
		}
		s.recordResult(result, time.Since(start))
		if !more {
			s.updateRetryEvents()
			return nil
		}
	}
}

// backlog is a view of the cluster and the Pods still to be placed on it.
type backlog struct {
	view *clusterView // nil if there are no Pods
	pods []*corev1.Pod
	more bool // more than maxPodsPerView Pods are pending
}

// refillBacklog fills the backlog from the current state of the store, and forgets unschedulable Pods that have changed
// or are gone.
func (s *scheduler) refillBacklog(ctx context.Context) {
	snap := s.store.View()
	select {
	case forecast := <-s.commits: // The snapshot may already have Pods of this commit.
		s.forecast = newForecastTracker(forecast(ctx), time.Now())
	default:
	}
	unschedulable := map[types.UID]unschedulablePod{}
	pods := pendingPods(snap, func(p *corev1.Pod) bool {
		entry, known := s.unschedulable[p.UID]
		if !known || entry.generation != p.Generation {
			return false
		}
		unschedulable[p.UID] = entry
		return true
	})
	s.unschedulable = unschedulable
	s.backlog = backlog{pods: pods[:min(len(pods), maxPodsPerView)], more: len(pods) > maxPodsPerView}
	if len(pods) > 0 {
		s.cache.rotate()
		s.backlog.view = newView(snap, s.cache)
		s.forecast = s.forecast.forView(s.backlog.view, time.Now())
		s.backlog.view.forecast = s.forecast
	}
}

// scheduleBatch places as many Pods as fit in one transaction; more reports whether any Pods remain. If one
// of these Pods or their nodes has changed since the view was built, the transaction conflicts and is retried on a new
// view.
func (s *scheduler) scheduleBatch(ctx context.Context) (result Result, more bool, err error) {
	if len(s.backlog.pods) == 0 {
		s.refillBacklog(ctx)
	}
	var pods []*corev1.Pod
	conflict := false
	_, err = s.store.Update(ctx, func(tx *state.Txn) error {
		if conflict {
			s.refillBacklog(ctx)
		}
		conflict = true // if this function is called again
		result = Result{}
		pods = s.backlog.pods[:min(len(s.backlog.pods), maxPodsPerTxn)]
		if len(pods) > 0 {
			result = bindPods(tx, s.backlog.view, pods, time.Now())
		}
		return nil
	})
	if err != nil {
		s.backlog = backlog{}
		return Result{}, false, fmt.Errorf("bind: %w", err)
	}
	s.backlog.pods = s.backlog.pods[len(pods):]
	if len(pods) > 0 {
		s.forecast.dropCommitted()
	}
	if result.waitsForForecast {
		s.requestPass()
	}
	for _, u := range result.Unschedulable {
		s.unschedulable[u.Pod.UID] = unschedulablePod{generation: u.Pod.Generation, retryOn: u.retryOn}
	}
	for _, p := range result.gated {
		s.unschedulable[p.UID] = unschedulablePod{generation: p.Generation}
	}
	more = s.backlog.more || len(s.backlog.pods) > 0
	if !more {
		s.backlog = backlog{} // A view keeps a whole snapshot in memory.
	}
	return result, more, nil
}

func (s *scheduler) recordResult(result Result, took time.Duration) {
	waiting := 0
	for _, entry := range s.unschedulable {
		if entry.retryOn != 0 {
			waiting++
		}
	}
	s.metrics.unschedulable.Set(float64(waiting))
	if result.empty() {
		return
	}
	s.metrics.passDuration.Observe(took.Seconds())
	s.metrics.bound.Add(float64(result.Bound))
	for _, p := range result.Preempted {
		s.log.Info("pod preempted", "pod", state.KeyOf(p.Victim), "by", state.KeyOf(p.By))
	}
	s.log.Debug("scheduling pass finished",
		"bound", result.Bound, "unschedulable", len(result.Unschedulable), "took", took)
}
