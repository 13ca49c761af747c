package leader

import (
	"context"
	"log/slog"
	"time"

	"golang.org/x/sync/semaphore"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// A write to the Cluster wakes many controllers, and conflicts with its other writers.
const (
	// conditionInterval is the least time between two looks at the health, and so between two writes.
	conditionInterval = time.Second
	// recountInterval is the least time between a write and one that changes only the counts in the message.
	recountInterval = time.Minute
)

// healthCondition keeps the Cluster's condition Healthy.
type healthCondition struct {
	store   *state.Store
	monitor *health.Monitor
	lock    *semaphore.Weighted
	log     *slog.Logger

	writtenAt time.Time
}

func (r *Runner) keepHealthCondition(ctx context.Context) error {
	h := &healthCondition{
		store:   r.Store,
		monitor: r.Health,
		lock:    r.clusterLock,
		log:     r.Log,
	}
	return h.run(ctx)
}

// run updates the condition until ctx is done. No failure ends it sooner.
func (h *healthCondition) run(ctx context.Context) error {
	// An older server could become the leader, and would leave the condition True whatever happens.
	allUpgraded := func(view state.Reader) bool { return tables.Level(view) >= object.HealthLevel }
	if err := h.store.Await(ctx, allUpgraded); err != nil {
		return err
	}
	for {
		checks := h.monitor.Recent()
		var retry <-chan time.Time
		if delay := h.update(ctx, checks.Report(nil).Condition()); delay > 0 {
			retry = time.After(delay)
		}
		if !backoff.Sleep(ctx, conditionInterval) {
			return context.Cause(ctx)
		}
		select {
		case <-h.monitor.Changed(checks):
		case <-retry:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// update writes the condition if it has changed. It returns when to try again, or 0 if the condition is up to date.
func (h *healthCondition) update(ctx context.Context, want metav1.Condition) time.Duration {
	stored := apimeta.FindStatusCondition(tables.Cluster(h.store.View()).Status.Conditions, want.Type)
	if stored != nil && stored.Reason == want.Reason {
		if stored.Message == want.Message {
			return 0
		}
		if delay := time.Until(h.writtenAt.Add(recountInterval)); delay > 0 {
			return delay
		}
	}
	if !h.lock.TryAcquire(1) {
		return conditionInterval
	}
	defer h.lock.Release(1)
	err := h.store.Mutate(ctx, func(tx *state.Txn) { tables.SetClusterCondition(tx, want) })
	if err != nil {
		h.log.Debug("cannot update the Healthy condition", "err", err)
		return conditionInterval
	}
	h.writtenAt = time.Now()
	return 0
}
