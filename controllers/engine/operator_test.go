package engine_test

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// operate runs an Operator for ConfigMaps for a while.
func operate(t *testing.T, store *state.Store, d time.Duration, next func(state.Key) engine.Task) {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	_ = engine.Operator{
		Triggers: []engine.Trigger{engine.Each(engine.Self[*corev1.ConfigMap])},
		Next:     func(_ state.Reader, key state.Key, _ time.Time) engine.Task { return next(key) },
		PerGroup: 2,
	}.Run(ctx, store, slog.New(slog.DiscardHandler))
}

func TestOperatorLimitsEachGroupSeparately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := statetest.New(t, configMap("a1", nil), configMap("a2", nil), configMap("a3", nil))
		statetest.Put(t, store, configMap("b1", nil))
		var mu sync.Mutex
		begin, started := time.Now(), map[string]int{}
		operate(t, store, 2*time.Hour, func(k state.Key) engine.Task {
			group := k.Name[:1]
			do := func(context.Context) (time.Duration, error) {
				mu.Lock()
				started[group+" after "+time.Since(begin).String()]++
				mu.Unlock()
				time.Sleep(time.Minute)
				return 0, nil
			}
			return engine.Task{At: begin.Add(time.Hour), Group: key(group), Do: do}
		})
		want := map[string]int{"a after 1h0m0s": 2, "a after 1h1m0s": 1, "b after 1h0m0s": 1}
		if diff := cmp.Diff(want, started); diff != "" {
			t.Error(diff)
		}
	})
}

func TestOperatorRetriesAfterADelayDespiteChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := statetest.New(t, configMap("a", nil))
		var attempts atomic.Int32
		fail := func(ctx context.Context) (time.Duration, error) {
			labels := map[string]string{"attempt": string('0' + attempts.Add(1))}
			err := store.Mutate(ctx, func(tx *state.Txn) {
				changed, _ := state.Get[*corev1.ConfigMap](tx, key("a"))
				changed = changed.DeepCopy()
				changed.Labels = labels
				tx.Update(changed)
			})
			return 0, errors.Join(err, errors.New("failed"))
		}
		operate(t, store, 12*time.Second, func(state.Key) engine.Task { return engine.Task{Do: fail} })
		if got := attempts.Load(); got != 3 {
			t.Errorf("%d attempts in 12 seconds, want 3", got)
		}
	})
}
