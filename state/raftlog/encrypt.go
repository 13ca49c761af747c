package raftlog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/archive"
	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
)

const (
	// copyFile is an unfinished encrypted copy of raft.db.
	copyFile = "raft.db.tmp"
	// copyBatchBytes limits how much of the log is in memory while it is copied.
	copyBatchBytes = 16 << 20
	// progressInterval is how often a long copy logs its progress.
	progressInterval = 5 * time.Second
)

// CheckKey returns an error that matches agekey.ErrWrongKey if key cannot decrypt the log or a snapshot in dir. It
// changes nothing, and leaves all other problems to Open.
func CheckKey(dir string, key *agekey.Key) error {
	if _, err := readDataKey(filepath.Join(dir, "raft.db"), key); errors.Is(err, agekey.ErrWrongKey) {
		return fmt.Errorf("open the log in %s: %w", dir, err)
	}
	if err := checkSnapshotKeys(filepath.Join(dir, "snapshots"), key); err != nil {
		return fmt.Errorf("open the log in %s: %w", dir, err)
	}
	return nil
}

// Recipients returns the abbreviated public keys that this server's log is encrypted for, or nil if it is plain.
func (l *Log) Recipients() []string { return l.disk.snapshots.key.ShortRecipients() }

// encrypt replaces each file that is not encrypted for exactly the recipients of cfg.Key with a copy that is. The copy
// has a new data key. Each file names its own recipients and is replaced atomically, so the next start continues after
// a crash.
func (d *disk) encrypt(cfg Config) error {
	if d.dataKey == nil && cfg.InspectOnly {
		d.snapshots.key = nil // A plain directory stays plain.
	}
	if cfg.Key == nil || cfg.InspectOnly {
		return nil
	}
	var err error
	if d.dataKey == nil || !cfg.Key.Matches(d.dataKey.recipients) {
		err = d.encryptLog(cfg.Key)
	}
	if err == nil { // Always sync: an earlier process may have been killed right after it replaced the log.
		err = d.failpoints.around("sync the directory", func() error { return atomicfile.SyncDir(d.dir) })
	}
	if err == nil {
		err = encryptSnapshots(cfg)
	}
	if err != nil && isFull(err) {
		return fmt.Errorf("encrypt: %w: nothing is lost: free enough space for a copy of the directory, "+
			"then start again with the same key file", err)
	}
	if err != nil {
		return fmt.Errorf("encrypt: %w", err)
	}
	if err := archive.EncryptAll(filepath.Join(d.dir, quarantineDir), cfg.Key); err != nil {
		d.log.Warn("cannot encrypt quarantined data: delete it if you do not need it", "err", err)
	}
	return nil
}

// encryptLog replaces raft.db with an encrypted copy. Rewriting the entries in place would leave the old ones in
// bbolt's free pages. The caller must sync the directory.
func (d *disk) encryptLog(key *agekey.Key) error {
	path, copyPath := filepath.Join(d.dir, "raft.db"), filepath.Join(d.dir, copyFile)
	defer os.Remove(copyPath)
	next, record, err := newDataKey(key)
	if err != nil {
		return err
	}
	options := boltOptions(copyPath)
	options.NoSync = true
	target, err := raftboltdb.New(options)
	if err != nil {
		return err
	}
	err = catchFaults(path, func() error { return d.copyLog(target, next, record) })
	if err = errors.Join(err, target.Close()); err != nil {
		return err
	}
	err = d.failpoints.around("replace the log", func() error { return os.Rename(copyPath, path) })
	if err != nil {
		return err
	}
	if err := d.BoltStore.Close(); err != nil {
		return err
	}
	d.dataKey = next
	d.BoltStore, err = raftboltdb.New(boltOptions(path))
	return err
}

// copyLog copies the term, the vote and all entries to target, and syncs it. record is the wrapped form of key.
func (d *disk) copyLog(target *raftboltdb.BoltStore, key *dataKey, record []byte) error {
	for _, name := range []string{termKey, "LastVoteTerm", "LastVoteCand"} {
		value, err := d.Get([]byte(name))
		if err == nil {
			err = target.Set([]byte(name), value)
		}
		if err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound) {
			return err
		}
	}
	if err := target.Set([]byte(dataKeyName), record); err != nil {
		return err
	}
	if err := d.copyEntries(target, key); err != nil {
		return err
	}
	return d.failpoints.around("sync the encrypted log", target.Sync)
}

func (d *disk) copyEntries(target *raftboltdb.BoltStore, key *dataKey) error {
	first, err := d.FirstIndex()
	last, lastErr := d.LastIndex()
	if err = errors.Join(err, lastErr); err != nil || last == 0 {
		return err
	}
	var batch []*raft.Log
	var logged time.Time
	for index, size := first, 0; index <= last; index++ {
		if time.Since(logged) >= progressInterval {
			d.log.Info("encrypting the Raft log", "done", index-first, "entries", last-first+1)
			logged = time.Now()
		}
		var entry raft.Log
		if err := d.readEntry(index, &entry); err != nil {
			return asCorruption(fmt.Errorf("read log entry %d: %w", index, err))
		}
		batch = append(batch, key.encode(&entry))
		size += len(entry.Data)
		if size < copyBatchBytes && index < last {
			continue
		}
		if err := d.failpoints.around("copy entries", func() error { return target.StoreLogs(batch) }); err != nil {
			return err
		}
		batch, size = nil, 0
	}
	return nil
}
