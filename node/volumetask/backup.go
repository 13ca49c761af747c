package volumetask

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/lineage"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/restic"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// dumpFile is the name of a dump in its snapshot.
const dumpFile = "dump"

const skippedEmpty = "the volume is empty"

var errPodStarted = errors.New("a Pod uses the volume, which was to be backed up while none does")

// backupRun is one attempt at a step of a Backup.
type backupRun struct {
	*Job
	repo     *restic.Repo
	source   restic.Source
	snapshot restic.Snapshot // the one to create; it has an ID once it exists
}

// backup backs up the task's volume. With StopPods, StepCopy creates only the dump and a warm-up snapshot, so that
// little is left for StepFinish.
func (j *Job) backup(ctx context.Context, repo *restic.Repo, status *object.VolumeTaskStatus) error {
	if err := j.pendingHooks().run(ctx); err != nil { // of an earlier attempt
		return err
	}
	dir, release, err := j.Runtime.OpenVolume(ctx, j.Volume)
	if errors.Is(err, runtime.ErrNoData) && j.Volume.Annotations[object.ProvisionedAnnotation] != "true" {
		return j.skipEmpty(ctx, repo, status)
	}
	if err != nil {
		return err
	}
	defer release()
	if empty, err := hasNoFiles(dir); err != nil {
		return err
	} else if empty {
		return j.skipEmpty(ctx, repo, status)
	}
	snapshots, err := repo.Prepare(ctx)
	if err != nil {
		return err
	}
	run := j.newBackupRun(repo, dir, snapshots)
	if j.Task.Spec.Step == object.StepFinish {
		err = run.finish(ctx, snapshots)
	} else {
		err = run.copy(ctx)
	}
	if run.snapshot.ID != "" && run.snapshot.Kind == restic.KindBackup {
		status.Snapshot = describeSnapshot(run.snapshot)
		status.DoneBytes, status.TotalBytes = run.snapshot.Bytes, run.snapshot.Bytes
		snapshots = slices.Insert(snapshots, 0, run.snapshot)
	}
	j.setSnapshots(status, snapshots)
	return err
}

// skipEmpty keeps an empty volume from becoming the newest backup.
func (j *Job) skipEmpty(ctx context.Context, repo *restic.Repo, status *object.VolumeTaskStatus) error {
	snapshots, err := repo.Snapshots(ctx)
	if err != nil {
		return err
	}
	j.setSnapshots(status, snapshots)
	status.Skipped = skippedEmpty
	return nil
}

// hasNoFiles reports whether there are only directories below dir. A Pod's subPath mounts create such.
func hasNoFiles(dir string) (bool, error) {
	empty := true
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case path != dir && errors.Is(err, fs.ErrNotExist):
			return nil
		case err == nil && !entry.IsDir():
			empty = false
			return fs.SkipAll
		}
		return err
	})
	return empty, err
}

func (j *Job) newBackupRun(repo *restic.Repo, dir string, snapshots []restic.Snapshot) *backupRun {
	snapshot := restic.Snapshot{
		Kind:         restic.KindBackup,
		History:      object.HistoryOf(j.Volume),
		RestoredFrom: j.Volume.Annotations[object.RestoredFromAnnotation],
		Generation:   lineage.BackupGeneration(j.Volume),
		DataLosses:   j.Volume.Annotations[object.DataLossAnnotation],
		Task:         string(j.Task.UID),
	}
	parent := newestSnapshot(snapshots, func(s restic.Snapshot) bool {
		return s.History == snapshot.History && s.Kind != restic.KindDump
	})
	snapshot.Since = parent.Since
	if snapshot.RestoredFrom != "" && snapshot.Since.IsZero() && len(snapshots) > 0 {
		snapshot.Since = snapshots[0].LogicalTime()
	}
	source := restic.Source{Dir: dir, Parent: parent.ID, Progress: j.Progress}
	return &backupRun{Job: j, repo: repo, source: source, snapshot: snapshot}
}

// copy backs up a volume whose Pods may be running.
func (b *backupRun) copy(ctx context.Context) error {
	if err := b.saveDump(ctx); err != nil { // first, since a hook may block writes
		return err
	}
	consistency, err := b.liveConsistency(ctx)
	if err != nil {
		return err
	}
	if b.Task.Spec.StopPods {
		b.snapshot.Kind = restic.KindWarmUp
	}
	release := func() {}
	defer func() { release() }()
	err = b.betweenHooks(ctx, func(prepared bool) error {
		if prepared {
			consistency = object.ConsistencyHooks
		}
		if dir, remove := b.pointInTimeCopy(ctx); dir != "" {
			b.source.Dir, release = dir, remove
			return nil
		}
		b.repo.Background = b.repo.Background && len(b.Hooks.Before) == 0 // a hook may have blocked the Pod
		return b.save(ctx, consistency)
	})
	if err != nil || b.snapshot.ID != "" {
		return err
	}
	if consistency != object.ConsistencyHooks {
		consistency = object.ConsistencyPointInTime
	}
	return b.save(ctx, consistency)
}

// liveConsistency returns the consistency of a backup without hooks or a point-in-time copy.
func (b *backupRun) liveConsistency(ctx context.Context) (object.Consistency, error) {
	inUse, err := b.Runtime.VolumeInUse(ctx, b.Volume.Name)
	if inUse || len(b.Pods) > 0 || b.Task.Spec.StopPods {
		return object.ConsistencyLive, err
	}
	return object.ConsistencyStopped, err
}

// pointInTimeCopy returns "" if there can be no such copy.
func (b *backupRun) pointInTimeCopy(ctx context.Context) (dir string, release func()) {
	dir, release, err := b.Runtime.SnapshotVolume(ctx, b.Volume)
	if err == nil {
		return dir, release
	}
	if !errors.Is(err, runtime.ErrNoSnapshots) && ctx.Err() == nil {
		b.Log.Warn("cannot take a point-in-time copy, so the files in use are backed up", "err", err)
	}
	return "", nil
}

// finish backs up a volume whose Pods are stopped.
func (b *backupRun) finish(ctx context.Context, snapshots []restic.Snapshot) error {
	b.awaitRelease(ctx)
	if err := b.checkUnused(ctx); err != nil {
		return err
	}
	b.snapshot.Dump = newestSnapshot(snapshots, func(s restic.Snapshot) bool {
		return s.Task == b.snapshot.Task && s.Kind == restic.KindWarmUp
	}).Dump
	return b.save(ctx, object.ConsistencyStopped)
}

func (b *backupRun) checkUnused(ctx context.Context) error {
	inUse, err := b.Runtime.VolumeInUse(ctx, b.Volume.Name)
	if inUse {
		return errPodStarted
	}
	return err
}

// save creates the snapshot of the files.
func (b *backupRun) save(ctx context.Context, consistency object.Consistency) error {
	b.snapshot.Consistency = string(consistency)
	saved, err := b.repo.Backup(ctx, b.source, b.snapshot)
	if err != nil {
		return err
	}
	if consistency == object.ConsistencyStopped {
		if err := b.checkUnused(context.WithoutCancel(ctx)); errors.Is(err, errPodStarted) {
			return joinErrors(err, b.repo.Discard(ctx, saved))
		}
	}
	b.snapshot = saved
	return nil
}

// saveDump stores the output of the dump command, if there is one.
func (b *backupRun) saveDump(ctx context.Context) error {
	if b.Hooks.Dump == nil {
		return nil
	}
	dump := b.snapshot
	dump.Kind, dump.File = restic.KindDump, dumpFile
	dump, err := b.repo.BackupStream(ctx, b.writeDump, dump)
	b.snapshot.Dump = dump.ShortID()
	return err
}

func (b *backupRun) writeDump(ctx context.Context, w io.Writer) error {
	var size byteCounter
	streams := runtime.Streams{Stdout: io.MultiWriter(w, &size), Stderr: io.Discard}
	err := runCommand(ctx, b.Runtime, *b.Hooks.Dump, func(ctx context.Context, id string) (int, error) {
		return b.Runtime.ExecSession(ctx, id, b.Hooks.Dump.Command, streams)
	})
	if err != nil {
		return fmt.Errorf("the dump command %w", err)
	}
	if size.total == 0 {
		return errors.New("the dump command has printed nothing: it must write the dump to its standard output")
	}
	return nil
}
