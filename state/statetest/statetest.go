// Package statetest creates stores for tests. They are real stores; only their Log is a fake, which applies entries
// immediately.
package statetest

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Schema returns Mainstay's own schema without levels, so that everything is written in its newest format.
func Schema() *state.Schema {
	s := tables.Schema()
	state.SetLevels(s, state.Levels{})
	return s
}

// Log applies every entry to one store immediately and keeps nothing.
type Log struct {
	Store *state.Store

	mu    sync.Mutex
	index uint64
}

// Append implements state.Log.
func (l *Log) Append(_ context.Context, entry []byte) ([]error, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.index++
	return l.Store.Apply(l.index, entry), nil
}

// New returns a store with Mainstay's own schema. It accepts writes until the test ends.
func New(t testing.TB, objects ...object.Object) *state.Store {
	t.Helper()
	return Run(t, state.New(tables.Schema(), time.Now), objects...)
}

// NewAt is like New, but the store's clock stands still. A test that keeps its own time needs that: otherwise creation
// times, which are whole seconds, would depend on when the test runs.
func NewAt(t testing.TB, now time.Time, objects ...object.Object) *state.Store {
	t.Helper()
	return Run(t, state.New(tables.Schema(), func() time.Time { return now }), objects...)
}

// Run lets a store accept writes until the test ends, and writes objects to it. The test fails if any code changes a
// stored object instead of a copy.
func Run(t testing.TB, s *state.Store, objects ...object.Object) *state.Store {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	unchanged := state.DetectMutations(s, func(err error) { t.Error(err) })
	go func() {
		defer close(done)
		_ = s.Commit(ctx, &Log{Store: s, index: s.View().Index})
	}()
	if err := s.WaitForLeadership(ctx); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cancel()
		<-done
		unchanged()
	})
	if len(objects) > 0 {
		Put(t, s, objects...)
	}
	return s
}

// Put creates objects, including their status, in one transaction.
func Put(t testing.TB, s *state.Store, objects ...object.Object) {
	t.Helper()
	Update(t, s, func(tx *state.Txn) {
		for _, o := range objects {
			tx.Create(o.DeepCopyObject().(object.Object))
		}
	})
}

// Update is like Store.Update, for transactions that must succeed.
func Update(t testing.TB, s *state.Store, fn func(tx *state.Txn)) state.Version {
	t.Helper()
	v, err := s.Update(t.Context(), func(tx *state.Txn) error {
		fn(tx)
		return nil
	})
	if err != nil {
		t.Fatalf("update: %v", err)
	}
	return v
}
