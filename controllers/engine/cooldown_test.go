package engine_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// reconcileWhileChanging runs a controller whose Reconcile takes the given time and returns one value of again after
// the other. The object a changes every 10 ms during the first 100 ms. The result is when a was reconciled within the
// first two seconds.
func reconcileWhileChanging(t *testing.T, takes time.Duration, again ...time.Duration) (seen []string) {
	synctest.Test(t, func(t *testing.T) {
		store := statetest.New(t, configMap("a", nil))
		r := &recorder{start: time.Now()}
		stop := start(t, store, engine.Controller{
			Name:     "x",
			Triggers: []engine.Trigger{eachConfigMap()},
			Reconcile: func(_ *state.Txn, k state.Key, _ time.Time) (next time.Duration, err error) {
				r.note(k)
				time.Sleep(takes)
				if len(again) > 0 {
					next = again[0]
					again = again[1:]
				}
				return next, nil
			},
		})
		for i := range 10 {
			time.Sleep(10 * time.Millisecond)
			relabel(t, store, "a", fmt.Sprint(i))
		}
		time.Sleep(2 * time.Second)
		seen = r.take()
		_ = stop()
	})
	return seen
}

// All changes during the cooldown are reconciled once, at its end. Without a further change, nothing happens.
func TestCooldownIsNineTimesReconcileTime(t *testing.T) {
	seen := reconcileWhileChanging(t, 30*time.Millisecond)
	expect(t, seen, "a@0s", "a@300ms")
}

func TestCooldownSkipsFastKey(t *testing.T) {
	if seen := reconcileWhileChanging(t, time.Millisecond); len(seen) != 11 {
		t.Errorf("reconciled %q, want once at the start and for each of 10 changes", seen)
	}
}

func TestCooldownSkipsKeyWithMoreWork(t *testing.T) {
	seen := reconcileWhileChanging(t, 95*time.Millisecond, engine.Soon)
	expect(t, seen, "a@0s", "a@95ms", "a@1.045s")
}

func TestCooldownKeepsRequeueDelay(t *testing.T) {
	seen := reconcileWhileChanging(t, 95*time.Millisecond, 0, 700*time.Millisecond)
	expect(t, seen, "a@0s", "a@950ms", "a@1.745s")
}

func TestRunBatchesFrequentChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := statetest.New(t)
		r := &recorder{start: time.Now()}
		stop := start(t, store, engine.Controller{
			Name:      "x",
			Workers:   64,
			Triggers:  []engine.Trigger{eachConfigMap()},
			Reconcile: r.reconcile,
		})
		const many = 50
		for i := range many {
			statetest.Put(t, store, configMap(fmt.Sprint(i), nil))
			synctest.Wait()
		}
		time.Sleep(time.Second)
		times := map[string]int{}
		for _, seen := range r.take() {
			_, at, _ := strings.Cut(seen, "@")
			times[at]++
		}
		if len(times) != 2 || times["0s"] < 10 || times["0s"] == many {
			t.Errorf("%d changes were reconciled at %v, want some immediately and the rest in one batch", many, times)
		}
		_ = stop()
	})
}
