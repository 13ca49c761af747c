package clusterbackup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/restic"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/backup"
)

// fileName is the only file in each restic snapshot.
const fileName = "cluster.snapshot"

// run is one backup, pruning or verification.
type run struct {
	Config
	taskType   object.TaskType
	repository restic.Config
	location   string // as in the Backup's status
	keep       restic.Retention

	snapshots []restic.Snapshot      // all in the repository, newest first
	result    *object.BackupSnapshot // the one that was created or verified
	listed    bool                   // snapshots is known
	skipped   string                 // why nothing was pruned
}

func (r *run) perform(ctx context.Context, view *state.Snapshot) error {
	repo, err := restic.Open(r.repository)
	if err != nil {
		return err
	}
	defer repo.Close()
	list := repo.Snapshots
	if r.taskType == object.TaskBackup {
		list = repo.Prepare
	}
	if r.snapshots, err = list(ctx); err != nil {
		return err
	}
	r.listed = true
	switch r.taskType {
	case object.TaskPrune:
		return r.prune(ctx, repo)
	case object.TaskVerify:
		return r.verify(ctx, repo)
	}
	return r.save(ctx, repo, view)
}

func (r *run) save(ctx context.Context, repo *restic.Repo, view *state.Snapshot) error {
	header, err := backup.Describe(view, r.Version, time.Now())
	if err != nil {
		return err
	}
	cert, key, err := r.ExportCA()
	if err != nil {
		return err
	}
	var encrypted bytes.Buffer // its size becomes a tag, because restic 0.14 records none
	file, err := r.Key.NewWriter(&encrypted)
	if err != nil {
		return err
	}
	if err := errors.Join(backup.Write(file, header, backup.CA{Cert: cert, Key: key}, view), file.Close()); err != nil {
		return err
	}
	write := func(_ context.Context, w io.Writer) error {
		_, err := w.Write(encrypted.Bytes())
		return err
	}
	saved, err := repo.BackupStream(ctx, write, restic.Snapshot{
		Kind:        restic.KindBackup,
		History:     r.repository.Store,
		Consistency: string(object.ConsistencyPointInTime),
		File:        fileName,
		Bytes:       int64(encrypted.Len()),
	})
	if err == nil {
		r.snapshots, r.result = slices.Insert(r.snapshots, 0, saved), saved.Describe()
	}
	return err
}

func (r *run) prune(ctx context.Context, repo *restic.Repo) error {
	expired := restic.Expired(r.snapshots, r.repository.Store, r.repository.Store, r.keep)
	if len(expired) == 0 {
		return nil
	}
	err := repo.Forget(ctx, expired)
	if restic.SkipsPruning(err) {
		r.skipped = err.Error()
		return nil
	}
	if err != nil {
		return err
	}
	r.snapshots = slices.DeleteFunc(r.snapshots, func(s restic.Snapshot) bool { return slices.Contains(expired, s) })
	return nil
}

// verify reads the newest snapshot back, and opens it as `mainstay snapshot restore` does.
func (r *run) verify(ctx context.Context, repo *restic.Repo) error {
	i := slices.IndexFunc(r.snapshots, func(s restic.Snapshot) bool {
		return s.Kind == restic.KindBackup && s.History == r.repository.Store
	})
	if i < 0 {
		return errors.New("the repository has no snapshot of this cluster")
	}
	newest := r.snapshots[i]
	// The fixed name lets the next run replace the file of a server that was killed.
	file, err := os.OpenFile(filepath.Join(r.DataDir, fileName+".verify"), os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	defer file.Close()
	if err = repo.ReadBack(ctx, newest, file); err == nil {
		_, err = backup.ReadFile(file, r.Key)
	}
	if err != nil {
		return fmt.Errorf("snapshot %s: %w", newest.ShortID(), err)
	}
	r.result = newest.Describe()
	return nil
}
