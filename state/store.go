// Package state holds the whole state of the cluster as one immutable, versioned snapshot. Only Apply advances it, by
// log entries, and does so identically on every server. The package does no I/O, leaves consensus to a Log, and does
// not know what the kinds mean.
//
// Read from Store.View with Get, List and ListBy. Write with Store.Update. Follow changes with Changes. Start at Store.
package state

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// Store is the state of one server. It is safe for concurrent use.
type Store struct {
	schema    *Schema
	clock     func() time.Time
	snap      atomic.Pointer[Snapshot]
	rings     []*ring
	queue     queue
	mutations *mutationDetector // nil outside tests

	mu            sync.Mutex
	lastPublished *Snapshot     // the newest snapshot whose changes are all in the feeds; guarded by mu
	published     chan struct{} // closed when lastPublished changes; guarded by mu
}

// New returns an empty store. The clock sets creationTimestamps and the age of changes in feeds. Apply never uses it.
func New(schema *Schema, clock func() time.Time) *Store {
	s := &Store{
		schema:    schema,
		clock:     clock,
		queue:     newQueue(),
		published: make(chan struct{}),
	}
	empty := &Snapshot{schema: schema}
	for _, spec := range schema.specs {
		empty.tables = append(empty.tables, newTable(spec))
		s.rings = append(s.rings, newRing())
	}
	s.snap.Store(empty)
	s.wakeWaiters()
	return s
}

// Fork returns an independent store that starts from snap, in constant time. Writes to the fork are visible nowhere
// else, and the caller must run Commit for it. Use a fork to find out what a change would do.
func Fork(snap *Snapshot, clock func() time.Time) *Store {
	s := New(snap.schema, clock)
	for _, r := range s.rings {
		r.floor = snap.Version
	}
	s.snap.Store(snap)
	s.wakeWaiters()
	return s
}

// View returns the newest snapshot.
func (s *Store) View() *Snapshot { return s.snap.Load() }

// Wait waits for a snapshot of version atLeast or newer and returns it. By then the feeds have every change up to that
// snapshot.
func (s *Store) Wait(ctx context.Context, atLeast Version) (*Snapshot, error) {
	return s.awaitSnapshot(ctx, func(snap *Snapshot) bool { return snap.Version >= atLeast })
}

// WaitIndex waits until the log entry at index is applied and returns a snapshot that includes it.
func (s *Store) WaitIndex(ctx context.Context, index uint64) (*Snapshot, error) {
	return s.awaitSnapshot(ctx, func(snap *Snapshot) bool { return snap.Index >= index })
}

func (s *Store) awaitSnapshot(ctx context.Context, condition func(*Snapshot) bool) (*Snapshot, error) {
	for {
		s.mu.Lock()
		snap, published := s.lastPublished, s.published
		s.mu.Unlock()
		if condition(snap) {
			return snap, nil
		}
		select {
		case <-published:
		case <-ctx.Done():
			return nil, fmt.Errorf("waiting for a newer state: %w", context.Cause(ctx))
		}
	}
}

// publish makes the writer's snapshot the newest one, then adds its changes to the feeds, then wakes the callers of
// Wait. In this order no reader sees a change before its data, and a caller of Wait finds all changes in the feeds.
func (s *Store) publish(w *writer) {
	s.snap.Store(w.next)
	now := s.clock()
	for i, changes := range w.changes {
		if len(changes) > 0 {
			s.mutations.observe(changes)
			if !s.schema.specs[i].kind.NoFeed {
				s.rings[i].append(changes, now)
			}
		}
	}
	s.wakeWaiters()
}

// CompactFeeds drops changes that are too old for the feeds. A write compacts only the feed of its own kind, so call
// CompactFeeds periodically.
func (s *Store) CompactFeeds() {
	now := s.clock()
	for _, r := range s.rings {
		r.compact(now)
	}
}

// RetainedChanges returns how many changes all feeds hold.
func (s *Store) RetainedChanges() (n int) {
	for _, r := range s.rings {
		n += r.len()
	}
	return n
}

func (s *Store) wakeWaiters() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastPublished = s.View()
	close(s.published)
	s.published = make(chan struct{})
}
