package state

import (
	"context"
	"errors"
	"time"
)

// Await blocks until wanted returns true for a snapshot of the store.
func (s *Store) Await(ctx context.Context, wanted func(Reader) bool) error {
	_, err := s.awaitSnapshot(ctx, func(snap *Snapshot) bool { return wanted(snap) })
	return err
}

var errLongEnough = errors.New("waited long enough")

// AwaitFor is like Await, but returns nil after d at the latest.
func (s *Store) AwaitFor(ctx context.Context, d time.Duration, wanted func(Reader) bool) error {
	limited, cancel := context.WithTimeoutCause(ctx, d, errLongEnough)
	defer cancel()
	err := s.Await(limited, wanted)
	if ctx.Err() == nil && limited.Err() != nil {
		return nil
	}
	return err
}
