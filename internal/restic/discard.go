package restic

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
)

// attemptID identifies the snapshot of one run of restic backup. Unlike the snapshot's ID, it is known in advance.
type attemptID string

func (s Snapshot) attempt() attemptID { return attemptID(fmt.Sprint(s.Sequence, s.Time.UnixNano())) }

// discard makes sure that nobody uses the snapshot of an attempt, if restic has saved one. It does nothing for "".
func (r *Repo) discard(ctx context.Context, attempt attemptID) error {
	if attempt == "" {
		return nil
	}
	snapshots, err := r.Snapshots(ctx)
	if err != nil {
		return err
	}
	snapshot, isSaved := first(snapshots, func(s Snapshot) bool { return s.attempt() == attempt })
	if isSaved {
		if err := r.deleteOrMark(ctx, snapshot); err != nil {
			return fmt.Errorf("discard the incomplete snapshot %s: %w", snapshot.ShortID(), err)
		}
	}
	return r.cache.clearUnfinished()
}

// deleteOrMark deletes a snapshot's file, which needs no lock. If that fails, it saves a tombstone.
func (r *Repo) deleteOrMark(ctx context.Context, snapshot Snapshot) error {
	remove := func(ctx context.Context, repo files) error { return repo.remove(ctx, "snapshots", snapshot.ID) }
	if r.withFiles(ctx, remove) == nil {
		return nil
	}
	explain := func(_ context.Context, w io.Writer) error {
		_, err := fmt.Fprintf(w, "Snapshot %s is incomplete. Do not restore it.\n", snapshot.ID)
		return err
	}
	_, err := r.BackupStream(ctx, explain, Snapshot{
		Kind:     kindTombstone,
		History:  snapshot.History,
		File:     "discarded-" + snapshot.ShortID(), // restic forget keeps the last snapshot of each path
		Discards: snapshot.ID,
	})
	return err
}

// withoutDiscarded removes tombstones, and the snapshots that they name.
func withoutDiscarded(snapshots []Snapshot) []Snapshot {
	discarded := map[string]bool{}
	for _, s := range snapshots {
		if s.Kind == kindTombstone {
			discarded[s.ID], discarded[s.Discards] = true, true
		}
	}
	return slices.DeleteFunc(snapshots, func(s Snapshot) bool { return discarded[s.ID] })
}

func (c cache) unfinishedFile() string { return filepath.Join(string(c), "unfinished") }

// unfinished returns the attempt that was neither accepted nor discarded, or "".
func (c cache) unfinished() attemptID {
	if c == "" {
		return ""
	}
	attempt, _ := os.ReadFile(c.unfinishedFile())
	return attemptID(attempt)
}

func (c cache) setUnfinished(attempt attemptID) {
	if c != "" {
		_ = atomicfile.ReplaceFile(c.unfinishedFile(), []byte(attempt)) // a full disk must not prevent a backup
	}
}

// clearUnfinished is durable, because a good backup would otherwise be discarded after a power failure.
func (c cache) clearUnfinished() error {
	if c.unfinished() == "" {
		return nil
	}
	if err := os.Remove(c.unfinishedFile()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return atomicfile.SyncDir(string(c))
}
