package state

import (
	"context"
	"errors"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Await blocks until condition returns true for a snapshot of the store.
func (s *Store) Await(ctx context.Context, condition func(Reader) bool) error {
	_, err := s.awaitSnapshot(ctx, func(snap *Snapshot) bool { return condition(snap) })
	return err
}

var errAwaitTimeout = errors.New("timed out")

// AwaitFor is like Await, but returns nil after d at the latest.
func (s *Store) AwaitFor(ctx context.Context, d time.Duration, condition func(Reader) bool) error {
	timeoutCtx, cancel := context.WithTimeoutCause(ctx, d, errAwaitTimeout)
	defer cancel()
	err := s.Await(timeoutCtx, condition)
	if ctx.Err() == nil && timeoutCtx.Err() != nil {
		return nil
	}
	return err
}

// followBatch is how many changes Follow reads at a time.
const followBatch = 64

// Follow calls visit for each change of T after a version, until ctx is done. If it falls behind and misses changes,
// it calls resync with the snapshot at which it continues. resync may be nil.
func Follow[T object.Object](
	ctx context.Context, s *Store, after Version, visit func(Change[T]), resync func(*Snapshot),
) error {
	feed, buf := Changes[T](s, after), make([]Change[T], followBatch)
	for {
		n, err := feed.Next(ctx, buf)
		if errors.Is(err, ErrCompacted) {
			snap := s.View()
			feed = Changes[T](s, snap.Version)
			if resync != nil {
				resync(snap)
			}
		} else if err != nil {
			return err
		}
		for _, c := range buf[:n] {
			visit(c)
		}
		clear(buf[:n])
	}
}

// Watch calls do at the start and whenever objects of type T have changed, until ctx is done or do fails.
func Watch[T object.Object](ctx context.Context, s *Store, do func() error) error {
	for {
		feed := Changes[T](s, s.View().Version) // first, so that a change during do causes another call
		if err := do(); err != nil {
			return err
		}
		if _, err := feed.Next(ctx, make([]Change[T], 1)); err != nil && !errors.Is(err, ErrCompacted) {
			return err
		}
	}
}
