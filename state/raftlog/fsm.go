package raftlog

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/state"
)

// fsm applies the entries that raft has committed to the store.
type fsm struct {
	store              *state.Store
	failure            *failure
	snapshotBytes      int64
	bytesSinceSnapshot atomic.Int64  // uncompressed bytes applied since the last snapshot
	snapshotVersion    atomic.Uint64 // the store's version in the last snapshot
	snapshotWanted     chan struct{} // capacity 1: full when a snapshot is due
	replayEnd          uint64        // last log index at startup; no snapshot is taken until it is applied
	membersChanged     chan struct{} // capacity 1: full when the members have changed
	failpoints         failpoints    // for tests
	restoreErr         error         // why restoring a snapshot failed; read only after NewRaft
}

func newFSM(store *state.Store, f *failure, snapshotBytes int64) *fsm {
	return &fsm{
		store:          store,
		failure:        f,
		snapshotBytes:  snapshotBytes,
		snapshotWanted: make(chan struct{}, 1),
		membersChanged: make(chan struct{}, 1),
	}
}

// Apply implements raft.FSM. It stops this server at an entry that the store cannot read, because it must not skip any.
func (f *fsm) Apply(entry *raft.Log) any {
	var results []error
	err := f.failpoints.around("apply "+state.EntryName(entry.Data), func() (err error) {
		results, err = f.apply(entry)
		return err
	})
	if err != nil {
		f.failure.set(err)
		runtime.Goexit() // Returning would skip the entry, because raft cannot handle an error here.
	}
	if f.bytesSinceSnapshot.Add(int64(state.EntrySize(entry.Data))); entry.Index >= f.replayEnd && f.snapshotDue() {
		wakeup.Send(f.snapshotWanted)
	}
	return results // Append receives them from the entry's future
}

// snapshotDue reports whether a snapshot is due: without one, a restart would spend most of its time replaying changes.
func (f *fsm) snapshotDue() bool {
	snap := f.store.View()
	changes := uint64(snap.Version) - f.snapshotVersion.Load()
	return f.bytesSinceSnapshot.Load() >= f.snapshotBytes ||
		changes >= max(minSnapshotChanges, snapshotChangesPerObject*uint64(snap.ObjectCount()))
}

// StoreConfiguration implements raft.ConfigurationStore.
func (f *fsm) StoreConfiguration(uint64, raft.Configuration) { wakeup.Send(f.membersChanged) }

func (f *fsm) apply(entry *raft.Log) (results []error, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("apply log entry %d: %v", entry.Index, p)
		}
	}()
	return f.store.Apply(entry.Index, entry.Data), nil
}

// Snapshot implements raft.FSM. It is cheap: it only takes a pointer.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	return &fsmSnapshot{snap: f.store.View(), fsm: f, bytes: f.bytesSinceSnapshot.Load()}, nil
}

// Restore implements raft.FSM.
func (f *fsm) Restore(r io.ReadCloser) error {
	defer r.Close()
	if err := f.restoreStore(r); err != nil {
		f.restoreErr = err
		return err
	}
	f.bytesSinceSnapshot.Store(0)
	f.snapshotVersion.Store(uint64(f.store.View().Version))
	wakeup.Send(f.membersChanged)
	return nil
}

// restoreStore restores a snapshot into the store. It stops this server if the store does not know the snapshot's
// format. Other snapshots would be no better, and raft would request the same one forever.
func (f *fsm) restoreStore(r io.Reader) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("restore a snapshot: %v", p)
			f.failure.set(err)
		}
	}()
	err = f.store.Restore(r)
	if errors.Is(err, state.ErrNewerFormat) {
		f.failure.set(err)
	}
	return err
}

// fsmSnapshot is a snapshot that raft has yet to write.
type fsmSnapshot struct {
	snap  *state.Snapshot
	fsm   *fsm
	bytes int64 // the value of fsm.bytesSinceSnapshot when the snapshot was taken
}

// Persist implements raft.FSMSnapshot. It runs at the same time as Apply.
func (s *fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	if err := s.fsm.failpoints.around("write a snapshot", func() error { return s.snap.Persist(sink) }); err != nil {
		return fmt.Errorf("persist: %w", err)
	}
	s.fsm.bytesSinceSnapshot.Add(-s.bytes)
	s.fsm.snapshotVersion.Store(uint64(s.snap.Version))
	return nil
}

// Release implements raft.FSMSnapshot.
func (s *fsmSnapshot) Release() {}
