package leader

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/semaphore"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// startHealthCondition keeps the condition of a cluster at a format level until the test ends.
func startHealthCondition(t *testing.T, level int) *healthCondition {
	cluster := &object.Cluster{
		ObjectMeta: metav1.ObjectMeta{Name: "home"},
		Status:     object.ClusterStatus{Level: level, Revision: "abc"},
	}
	store := statetest.New(t, cluster)
	h := &healthCondition{
		store:   store,
		monitor: health.NewMonitor(store),
		lock:    semaphore.NewWeighted(1),
		log:     slog.New(slog.DiscardHandler),
	}
	for _, run := range []func(context.Context) error{h.run, h.monitor.Run} {
		go func() {
			if err := run(t.Context()); t.Context().Err() == nil {
				t.Errorf("ended early: %v", err)
			}
		}()
	}
	synctest.Wait()
	return h
}

// conditionAfter gives one workload each state, and returns the condition a few seconds later.
func (h *healthCondition) conditionAfter(states ...health.State) string {
	var checks []health.Check
	for i, s := range states {
		subject := health.Ref{Kind: "Deployment", Namespace: "shop", Name: fmt.Sprint("web", i)}
		checks = append(checks, health.Check{Subject: subject, State: s, Steps: []health.Step{{Ref: subject}}})
	}
	h.monitor.Observe("test", checks)
	time.Sleep(3 * conditionInterval)
	synctest.Wait()
	c := apimeta.FindStatusCondition(tables.Cluster(h.store.View()).Status.Conditions, health.ConditionType)
	if c == nil {
		return "none"
	}
	return fmt.Sprintf("%s/%s/%s", c.Status, c.Reason, c.Message)
}

const (
	conditionTrue = "True/NothingFails/"
	conditionDown = "False/Down/1 Down: see `mainstay health`"
)

func wantCondition(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("condition = %q, want %q", got, want)
	}
}

func TestP15HealthyConditionFollowsFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := startHealthCondition(t, object.HealthLevel)
		wantCondition(t, h.conditionAfter(), conditionTrue)
		wantCondition(t, h.conditionAfter(health.Degraded), "False/Degraded/1 Degraded: see `mainstay health`")
		wantCondition(t, h.conditionAfter(health.Down, health.Progressing), conditionDown)
		wantCondition(t, h.conditionAfter(health.Down, health.Degraded), conditionDown) // only the counts differ
		time.Sleep(recountInterval)
		wantCondition(t, h.conditionAfter(health.Down, health.Degraded),
			"False/Down/1 Down, 1 Degraded: see `mainstay health`")
		wantCondition(t, h.conditionAfter(), conditionTrue)
	})
}

func TestHealthyConditionIsNotWrittenForRollouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := startHealthCondition(t, object.HealthLevel)
		before := h.store.View().Version
		wantCondition(t, h.conditionAfter(health.Progressing, health.Suspended), conditionTrue)
		time.Sleep(time.Hour)
		if after := h.store.View().Version; after != before {
			t.Errorf("the store went from version %d to %d", before, after)
		}
	})
}

func TestHealthyConditionWaitsForAnActivation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := startHealthCondition(t, object.HealthLevel)
		h.lock.TryAcquire(1)
		wantCondition(t, h.conditionAfter(health.Down), conditionTrue)
		h.lock.Release(1)
		wantCondition(t, h.conditionAfter(health.Down), conditionDown)
	})
}

func TestHealthyConditionWaitsUntilNoOlderServerCanLead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := startHealthCondition(t, object.HealthLevel-1)
		wantCondition(t, h.conditionAfter(health.Down), "none")
		statetest.Update(t, h.store, func(tx *state.Txn) {
			cluster := tables.Cluster(tx).DeepCopy()
			cluster.Status.Level = object.HealthLevel
			tx.SetStatus(cluster)
		})
		wantCondition(t, h.conditionAfter(health.Down), conditionDown)
	})
}
