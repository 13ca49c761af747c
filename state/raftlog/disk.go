package raftlog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// spaceNeeded is how much space a server needs after its disk was full before it continues: room for a few entries
	// of the largest size.
	spaceNeeded = 8 << 20
	// spaceProbe is how often a server with a full disk checks for space. There is no notification for it.
	spaceProbe = 250 * time.Millisecond
)

// spaceFile is written to find out whether there is space. A crash may leave it behind.
const spaceFile = "space.tmp"

// These name operations on the log, in errors and at failpoints.
const (
	appending = "append to the log"
	trimming  = "trim the log"
)

// disk stores raft's log and its term and vote. It wraps raft-boltdb to handle errors differently:
//
// If the disk is full, it refuses entries, so this server stops leading. Before a new term it waits for space, instead
// of holding elections whose votes it cannot save. Reads continue.
//
// Any other error stops the server for good. After a failed fsync nobody knows what is on the disk, and a leader that
// retried might acknowledge an entry that is not there later.
type disk struct {
	*raftboltdb.BoltStore
	dir        string
	log        *slog.Logger
	snapshots  *snapshots
	identity   *identity
	failure    *failure
	failpoints failpoints
	stall      *stall
	full       atomic.Bool
	removed    uint64 // the old end of the log, 0 once it was replaced: see StoreLogs; used by raft's main loop only
	closing    context.Context
	stop       context.CancelFunc
}

// judge handles the error of a disk operation and returns it with advice added. A full disk is recorded; any other
// error stops the server.
func (d *disk) judge(doing string, err error) error {
	switch {
	case err == nil:
		return nil
	case isFull(err):
		if !d.full.Swap(true) {
			d.log.Error("disk full: nothing is written until there is space; reads go on",
				"dir", d.dir, "needed", spaceNeeded, "err", err)
		}
		return fmt.Errorf("%s: %s: %w", doing, d.trouble(), err)
	case d.closing.Err() != nil:
		return err
	}
	remedy := "the disk cannot be trusted, so this server stops; check it before starting again"
	if isDamage(err) {
		remedy = "this is not what was written, so this server stops; " +
			"started again, it gets everything from the others, if there are any"
	}
	err = fmt.Errorf("%s in %s: %w: %s", doing, d.dir, err, remedy)
	d.failure.set(err)
	return err
}

// trouble returns why this server cannot write now, or "" if it can.
func (d *disk) trouble() string {
	if d.full.Load() {
		return fmt.Sprintf("the disk of %s is full: free at least %d MiB", d.dir, spaceNeeded>>20)
	}
	if since, _ := d.stall.now(); !since.IsZero() {
		took := time.Since(since).Round(time.Second)
		return fmt.Sprintf("the disk of %s has not answered for %s: check it", d.dir, took)
	}
	return ""
}

// Trouble returns why this server cannot write now and what to do about it. It is "" if no problem is known.
func (l *Log) Trouble() string { return l.disk.trouble() }

func isFull(err error) bool { return isErrno(err, syscall.ENOSPC, syscall.EDQUOT) }

// isErrno reports whether err is one of the given errors of the operating system. It also searches the text, because
// bbolt does not wrap all errors.
func isErrno(err error, numbers ...syscall.Errno) bool {
	return slices.ContainsFunc(numbers, func(n syscall.Errno) bool {
		return errors.Is(err, n) || strings.Contains(err.Error(), n.Error())
	})
}

// written notes after a successful write that the disk is not full.
func (d *disk) written() {
	if d.full.Swap(false) {
		d.log.Info("disk has space again", "dir", d.dir)
	}
}

// StoreLog implements raft.LogStore.
func (d *disk) StoreLog(log *raft.Log) error { return d.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore.
//
// When raft replaces the end of the log, it first calls DeleteRange and then StoreLogs for the same indexes, but keeps
// the old end in memory until StoreLogs has succeeded. If StoreLogs returned an error, raft would look for the removed
// entries and never follow a leader again. So writes up to index d.removed are retried until they succeed.
func (d *disk) StoreLogs(logs []*raft.Log) error {
	if err := d.failure.err(); err != nil {
		return err
	}
	kept := make([]*raft.Log, len(logs))
	for i, log := range logs {
		kept[i] = sealed(log)
	}
	write := func() error {
		return d.stall.over(func() error {
			return d.failpoints.around("append "+nameOf(logs), func() error { return d.BoltStore.StoreLogs(kept) })
		})
	}
	if logs[0].Index <= d.removed {
		d.mustWrite(appending, write)
		d.removed = 0
	} else if err := d.judge(appending, write()); err != nil {
		return err
	}
	d.written()
	d.identity.reached(logs[len(logs)-1].Index)
	return nil
}

// nameOf names a batch of entries for failpoints. It uses the last entry, which completes the ones before it.
func nameOf(logs []*raft.Log) string {
	if last := logs[len(logs)-1]; last.Type == raft.LogCommand {
		return state.EntryName(last.Data)
	}
	return "an entry of raft's own"
}

// GetLog implements raft.LogStore.
func (d *disk) GetLog(index uint64, log *raft.Log) error {
	err := d.read(index, log)
	if errors.Is(err, raft.ErrLogNotFound) {
		if snapshot := d.snapshots.restored.Load(); snapshot != nil && snapshot.Index == index {
			// The log continues from this snapshot, and raft only needs the term of the entry before it.
			*log = raft.Log{Index: index, Term: snapshot.Term, Type: raft.LogNoop}
			return nil
		}
		return err
	}
	return d.judge(fmt.Sprintf("read log entry %d", index), err)
}

func (d *disk) read(index uint64, log *raft.Log) error {
	if err := d.BoltStore.GetLog(index, log); err != nil {
		return err
	}
	return asDamage(unseal(index, log))
}

// IsMonotonic implements raft.MonotonicLogStore. It makes raft remove the old log after restoring a leader's snapshot.
// Otherwise entries that only this server had written would stay in the log, before a gap, and it would send them to
// others when it leads.
func (d *disk) IsMonotonic() bool { return true }

// DeleteRange implements raft.LogStore.
func (d *disk) DeleteRange(first, last uint64) error {
	if err := d.failure.err(); err != nil {
		return err
	}
	remove := func() error {
		if err := d.identity.truncate(first, last); err != nil {
			return err
		}
		return d.failpoints.around(trimming, func() error { return d.BoltStore.DeleteRange(first, last) })
	}
	end, err := d.LastIndex()
	if err != nil {
		return d.judge(trimming, err)
	}
	snapshot, ours := uint64(0), false
	if last >= end {
		if snapshot, ours, err = d.covered(first); err != nil {
			return d.judge(trimming, err)
		}
	}
	if ours { // The entries after the snapshot continue from it. They were acknowledged, and raft relies on them.
		last = snapshot - 1
	}
	if last < end {
		return d.judge(trimming, remove())
	}
	d.mustWrite(trimming, remove) // Raft continues as if these entries were gone, even after an error.
	d.removed = last
	if snapshot > 0 && snapshot < last {
		d.failure.set(errForked)
	}
	return nil
}

// errForked stops a server after it restored a snapshot that replaces a longer log of its own. Raft still remembers
// where the old log ended, and would refuse the entries that follow the snapshot.
var errForked = errors.New("another server's snapshot has replaced the end of this one's log: " +
	"this server stops, and is well once it is started again")

// covered returns the index of the snapshot that this server's state continues from, or 0 if that is before first. ours
// reports whether the log contains the very entry that the snapshot ends with.
func (d *disk) covered(first uint64) (index uint64, ours bool, err error) {
	snapshot := d.snapshots.restored.Load()
	if snapshot == nil || snapshot.Index < first {
		return 0, false, nil
	}
	var entry raft.Log
	if err := d.read(snapshot.Index, &entry); err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return 0, false, err
	}
	return snapshot.Index, entry.Term == snapshot.Term, nil
}

// Set implements raft.StableStore.
func (d *disk) Set(key, value []byte) error {
	d.persist("save the vote", func() error { return d.BoltStore.Set(key, value) })
	return nil
}

// SetUint64 implements raft.StableStore.
func (d *disk) SetUint64(key []byte, value uint64) error {
	if was, err := d.GetUint64(key); err == nil && was == value {
		return nil // Raft also saves an unchanged term, which must not wait for space.
	}
	d.persist("save the term", func() error { return d.BoltStore.SetUint64(key, value) })
	if string(key) == termKey {
		d.identity.term(value)
	}
	return nil
}

// termKey is the key under which raft saves the current term.
const termKey = "CurrentTerm"

func (d *disk) persist(doing string, write func() error) {
	d.mustWrite(doing, func() error { return d.failpoints.around(doing, write) })
}

// mustWrite retries a write until it succeeds, because raft panics or misbehaves if this write fails. While the disk is
// full, it waits for space. If the disk has failed, or the server is closing, it ends the calling goroutine, which is
// one of raft's own.
func (d *disk) mustWrite(doing string, write func() error) {
	for {
		if d.failure.err() != nil || !d.awaitSpace() {
			runtime.Goexit()
		}
		if d.judge(doing, write()) == nil {
			d.written()
			return
		}
		select {
		case <-time.After(spaceProbe): // There may be spaceNeeded, but less than this write needs.
		case <-d.closing.Done():
		}
	}
}

func (l *Log) applied() (term, index uint64) { return l.raft.CurrentTerm(), l.raft.AppliedIndex() }

// cannotRecord reports whether term is new to this server and its disk is too full to save it.
func (l *Log) cannotRecord(term uint64) bool {
	return term > l.raft.CurrentTerm() && l.disk.full.Load() && !l.disk.hasSpace()
}

// awaitSpace waits while the disk is full. It returns false if the server is closing.
func (d *disk) awaitSpace() bool {
	for d.full.Load() && !d.hasSpace() {
		select {
		case <-time.After(spaceProbe):
		case <-d.closing.Done():
			return false
		}
	}
	d.written()
	return d.closing.Err() == nil
}

// hasSpace allocates spaceNeeded and frees it again. This is more reliable than statfs, which ignores quotas and
// reserved blocks.
func (d *disk) hasSpace() bool {
	path := filepath.Join(d.dir, spaceFile)
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return false
	}
	defer os.Remove(path)
	defer f.Close()
	err = syscall.Fallocate(int(f.Fd()), 0, 0, spaceNeeded)
	if errors.Is(err, syscall.EOPNOTSUPP) {
		_, err = f.Write(make([]byte, spaceNeeded))
	}
	return err == nil
}

// remedy returns the advice for a server that cannot start from its directory.
func remedy(dir string) string {
	return fmt.Sprintf("move it away (%s): "+
		"a single server then rebuilds everything from the repository, one of several is added again; "+
		"or restore a snapshot into an empty data directory (mainstay snapshot restore); "+
		"an old copy of it will not do", dir)
}

func (d *disk) close() error {
	d.stop()
	if d.BoltStore == nil {
		return nil
	}
	d.identity.save()
	return d.BoltStore.Close()
}
