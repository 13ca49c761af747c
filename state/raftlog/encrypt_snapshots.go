package raftlog

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
)

// snapshotReader reads the plaintext of a snapshot's state.bin.
type snapshotReader struct {
	*agekey.Reader
	io.Closer
}

// openState opens state.bin of the snapshot in dir. It does not verify raft's checksum.
func openState(dir string, key *agekey.Key) (*snapshotReader, error) {
	file, err := os.Open(filepath.Join(dir, "state.bin"))
	if err != nil {
		return nil, err
	}
	plain, err := key.NewFileReader(file)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("snapshot %s: %w", filepath.Base(dir), err), file.Close())
	}
	return &snapshotReader{plain, file}, nil
}

// snapshotIDs returns the IDs of the finished snapshots in dir, including corrupt ones.
func snapshotIDs(dir string) (ids []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if e.IsDir() && !strings.HasSuffix(e.Name(), ".tmp") {
			ids = append(ids, e.Name())
		}
	}
	return ids, err
}

// checkSnapshotKeys returns an error if a snapshot in dir names its recipients, and key has none of them.
func checkSnapshotKeys(dir string, key *agekey.Key) error {
	ids, _ := snapshotIDs(dir) // openSnapshots reports the error
	for _, id := range ids {
		state, err := openState(filepath.Join(dir, id), key)
		if err == nil {
			_ = state.Close()
		}
		// A corrupt header names no recipient, or still names the right one: recipients have a checksum.
		if wrong, ok := errors.AsType[*agekey.WrongKeyError](err); ok && len(wrong.Needed) > 0 {
			return err
		}
	}
	return nil
}

// encryptSnapshots replaces each snapshot that is not encrypted for exactly the recipients of cfg.Key. It quarantines
// such a snapshot if it is corrupt.
func encryptSnapshots(cfg Config) error {
	s, err := openSnapshots(cfg, math.MaxInt) // Raft must not remove a snapshot to make room for a copy.
	if err != nil {
		return err
	}
	ids, err := snapshotIDs(s.dir)
	if err != nil {
		return err
	}
	for _, id := range ids {
		if state, err := openState(filepath.Join(s.dir, id), s.key); err == nil {
			_ = state.Close()
			if s.key.Matches(state.Recipients) {
				continue
			}
		}
		cfg.Log.Info("encrypting a Raft snapshot", "snapshot", id)
		if err = s.reencrypt(id); isCorruption(err) {
			cfg.Log.Error("snapshot is corrupt: quarantining it", "snapshot", id, "err", err)
			_, err = s.quarantine(id)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// reencrypt replaces a snapshot with a copy. After a crash both may exist, which is harmless.
func (s *snapshotStore) reencrypt(id string) error {
	dir := filepath.Join(s.dir, id)
	meta, err := readSnapshotMeta(dir)
	if err == nil {
		err = asCorruption(s.verify(id))
	}
	if errors.Is(err, fs.ErrNotExist) { // Raft was killed while it removed the snapshot.
		return &corruptionError{err}
	}
	if err != nil {
		return err
	}
	if err := s.copySnapshot(dir, meta); err != nil {
		return err
	}
	return s.failpoints.around("remove a replaced snapshot", func() error {
		if err := os.Rename(dir, dir+".tmp"); err != nil {
			return err
		}
		return errors.Join(atomicfile.SyncDir(s.dir), s.removeUnfinished(id))
	})
}

func (s *snapshotStore) copySnapshot(dir string, meta *raft.SnapshotMeta) error {
	state, err := openState(dir, s.key)
	if err != nil {
		return err
	}
	defer state.Close()
	time.Sleep(time.Millisecond) // The copy's ID differs only in the time, which is in milliseconds.
	_, unconnected := raft.NewInmemTransport("")
	sink, err := s.Create(meta.Version, meta.Index, meta.Term, meta.Configuration, meta.ConfigurationIndex, unconnected)
	if err != nil {
		return err
	}
	err = s.failpoints.around("copy a snapshot", func() error {
		_, err := io.Copy(sink, state)
		return err
	})
	if err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}
