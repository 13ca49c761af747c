package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/state"
)

// settleRounds limits Settle, so that two controllers that undo each other's work are noticed. At 500 Pods a round, it
// is enough for half a million.
const settleRounds = 1000

// Settle runs the controllers on every key, then on the keys that changed, one at a time and in a fixed order, until
// nothing is left to do. It ignores what a controller wants to do later than Soon. Use it on a Fork to find out what
// would happen. The store's Commit must be running meanwhile.
func Settle(ctx context.Context, store *state.Store, controllers []Controller, now time.Time) error {
	return NewSettler(store, controllers).Settle(ctx, now)
}

// Settler settles the same store again and again. Only its first call of Settle looks at every key. Each later one
// costs what has changed since, and what controllers wanted to do by then.
type Settler struct{ all []*settler }

// NewSettler returns a Settler that has reconciled nothing yet.
func NewSettler(store *state.Store, controllers []Controller) *Settler {
	s := &Settler{}
	for _, c := range controllers {
		s.all = append(s.all, newSettler(store, c))
	}
	return s
}

// Resume adds controllers that have already seen the store's current state. They reconcile only what changes from now
// on.
func (s *Settler) Resume(store *state.Store, controllers []Controller) {
	for _, c := range controllers {
		resumed := &settler{Controller: c, store: store, later: map[state.Key]time.Time{}}
		resumed.followFrom(store.View())
		s.all = append(s.all, resumed)
	}
}

// Settle is like the function of this name. now must not go back between two calls.
func (s *Settler) Settle(ctx context.Context, now time.Time) error {
	for _, each := range s.all {
		each.wake(now)
	}
	for range settleRounds {
		busy := false
		for _, each := range s.all {
			did, err := each.round(ctx, now)
			if err != nil {
				return err
			}
			busy = busy || did
		}
		if !busy {
			return nil
		}
	}
	busy := strings.Join(busyNames(s.all), ", ")
	return fmt.Errorf("controllers do not come to rest in %d rounds; still busy: %s", settleRounds, busy)
}

// busyNames returns the names of the controllers that still have keys to reconcile, or cannot tell.
func busyNames(all []*settler) []string {
	var names []string
	for _, s := range all {
		if err := s.drain(); err != nil || len(s.pending) > 0 {
			names = append(names, s.Name)
		}
	}
	return names
}

// settler runs one controller for a Settler.
type settler struct {
	Controller
	store   *state.Store
	changes []nextChanges // of each trigger
	pending map[state.Key]bool
	later   map[state.Key]time.Time // when the controller wants to reconcile a key again
}

func newSettler(store *state.Store, c Controller) *settler {
	s := &settler{Controller: c, store: store, later: map[state.Key]time.Time{}}
	s.relist()
	return s
}

// relist starts again with the keys of all objects.
func (s *settler) relist() {
	snap := s.store.View()
	s.followFrom(snap)
	s.list(snap, s.add)
}

// followFrom forgets the pending keys and follows the changes after snap.
func (s *settler) followFrom(snap *state.Snapshot) {
	s.changes = nil
	s.pending = map[state.Key]bool{}
	for _, trigger := range s.Triggers {
		s.changes = append(s.changes, trigger.follow(s.store, snap.Version))
	}
}

func (s *settler) add(key state.Key) { s.pending[key] = true }

// wake adds the keys that the controller wanted to reconcile again by now.
func (s *settler) wake(now time.Time) {
	for key, at := range s.later {
		if !at.After(now) {
			s.add(key)
		}
	}
}

// drain adds the keys of all changes so far. Its context has ended, so it does not wait for more.
func (s *settler) drain() error {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	for _, next := range s.changes {
		err := error(nil)
		for err == nil {
			_, err = next(ended, s.add)
		}
		if errors.Is(err, state.ErrCompacted) {
			s.relist()
			return nil
		}
		if !errors.Is(err, context.Canceled) {
			return fmt.Errorf("follow changes for %s: %w", s.Name, err)
		}
	}
	return nil
}

// round reconciles the pending keys in their order. It reports whether there were any.
func (s *settler) round(ctx context.Context, now time.Time) (bool, error) {
	if err := s.drain(); err != nil {
		return false, err
	}
	keys := slices.SortedFunc(maps.Keys(s.pending), state.Key.Compare)
	clear(s.pending)
	for _, key := range keys {
		var again time.Duration
		if _, err := s.store.Update(ctx, func(tx *state.Txn) (err error) {
			again, err = s.Reconcile(tx, key, now)
			return err
		}); err != nil {
			return false, fmt.Errorf("%s %s: %w", s.Name, key, err)
		}
		delete(s.later, key)
		switch {
		case again > Soon:
			s.later[key] = now.Add(again)
		case again > 0:
			s.add(key)
		}
	}
	return len(keys) > 0, nil
}
