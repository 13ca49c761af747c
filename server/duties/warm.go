package duties

import (
	"context"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// coldFor is how often a server checks whether it should keep its copy of the repository up to date. A former leader
// therefore resumes doing so within a second of losing leadership.
const coldFor = time.Second

// copyLock decides who uses the local copy of the repository: the leader's duties, or Warm on a follower. The leader
// has priority. The zero value is unlocked.
type copyLock struct {
	sync.Mutex // held while the copy is in use

	next sync.Mutex         // held by the next user while it waits
	end  context.CancelFunc // interrupts Warm; nil until it first takes the lock; guarded by next
}

// takeOver interrupts Warm and locks the copy. The wait is short.
func (t *copyLock) takeOver() (release func()) {
	t.next.Lock() // keeps Warm from taking the lock again first
	defer t.next.Unlock()
	if t.end != nil {
		t.end()
	}
	t.Lock()
	return t.Unlock
}

// keepReady locks the copy for Warm. It reports false if the leader's duties hold the lock or are waiting for it.
// Calling end must make Warm unlock the copy.
func (t *copyLock) keepReady(end context.CancelFunc) bool {
	if !t.next.TryLock() {
		return false
	}
	defer t.next.Unlock()
	if !t.TryLock() {
		return false
	}
	t.end = end
	return true
}

// Warm keeps a follower's copy of the repository up to date, so that it can lead from the newest commit at once.
func (d *Duties) Warm(ctx context.Context) error {
	if err := d.Store.Await(ctx, func(r state.Reader) bool { return tables.Cluster(r) != nil }); err != nil {
		return err
	}
	for {
		if err := d.warmTurn(ctx); err != nil {
			return err
		}
		select {
		case <-time.After(coldFor):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// warmTurn keeps the copy up to date until this server leads.
func (d *Duties) warmTurn(ctx context.Context) error {
	limited, cancel := context.WithCancel(ctx)
	defer cancel()
	if !d.copy.keepReady(cancel) {
		return nil
	}
	defer d.copy.Unlock()
	if leader, _ := d.Raft.Leader(); leader == d.ID || leader == "" {
		return nil
	}
	if err := gitsync.Warm(limited, d.Git, d.Store); limited.Err() == nil {
		return err
	}
	return nil
}
