package volumetask

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/lineage"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/restic"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/wal"
)

// dumpFile is the name of a dump in its snapshot.
const dumpFile = "dump"

var errPodStarted = errors.New("a Pod uses the volume, which was to be backed up while none does")

// backupRun is one attempt at a step of a Backup.
type backupRun struct {
	*Job
	repo     *restic.Repo
	source   restic.Directory
	snapshot restic.Snapshot // the one to create; it has an ID once it exists
}

// backup backs up the task's volume. With StopPods, StepCopy creates only the dump and a warm-up snapshot, so that
// little is left for StepFinish.
func (j *Job) backup(ctx context.Context, repo *restic.Repo, status *object.VolumeTaskStatus) error {
	if err := j.pendingHooks().run(ctx); err != nil { // of an earlier attempt
		return err
	}
	dir, release, err := j.Runtime.OpenVolume(ctx, j.Volume)
	if errors.Is(err, runtime.ErrNoData) && j.Volume.Annotations[provision.ProvisionedAnnotation] != "true" {
		return j.skipEmpty(ctx, repo, status)
	}
	if err != nil {
		return err
	}
	defer release()
	hadData, err := j.hasHadData(ctx, repo, dir)
	if err != nil {
		return err
	}
	if !hadData {
		return j.skipEmpty(ctx, repo, status)
	}
	snapshots, err := repo.Prepare(ctx)
	if err != nil {
		return err
	}
	if err := j.recordRestore(ctx, repo, snapshots); err != nil { // if the task for that has failed
		return err
	}
	run := j.newBackupRun(repo, dir, snapshots)
	run.snapshot.Generation = j.recordedGeneration(ctx)
	if j.Task.Spec.Step == object.StepFinish {
		err = run.finish(ctx, snapshots)
	} else {
		err = run.copy(ctx)
	}
	if run.snapshot.ID != "" && run.snapshot.Kind == restic.KindBackup {
		status.Snapshot = run.snapshot.Describe()
		status.DoneBytes, status.TotalBytes = run.snapshot.Bytes, run.snapshot.Bytes
		snapshots = slices.Insert(snapshots, 0, run.snapshot)
	}
	j.setSnapshots(status, snapshots)
	return err
}

func (j *Job) newBackupRun(repo *restic.Repo, dir string, snapshots []restic.Snapshot) *backupRun {
	snapshot := restic.Snapshot{
		Kind:         restic.KindBackup,
		History:      object.HistoryOf(j.Volume),
		RestoredFrom: j.Volume.Annotations[object.RestoredFromAnnotation],
		DataLosses:   j.Volume.Annotations[object.DataLossAnnotation],
		Task:         string(j.Task.UID),
	}
	parent := newestSnapshot(snapshots, func(s restic.Snapshot) bool {
		return s.History == snapshot.History && s.Kind != restic.KindDump && s.Kind != restic.KindRestore
	})
	snapshot.RecordStores(snapshots, j.Store)
	snapshot.Since = parent.Since
	if snapshot.RestoredFrom != "" && snapshot.Since.IsZero() && len(snapshots) > 0 {
		snapshot.Since = snapshots[0].LogicalTime()
	}
	source := restic.Directory{Dir: dir, Parent: parent.ID, Progress: j.Progress}
	return &backupRun{Job: j, repo: repo, source: source, snapshot: snapshot}
}

// copy backs up a volume whose Pods may be running.
func (b *backupRun) copy(ctx context.Context) error {
	if err := b.saveDump(ctx); err != nil { // first, since a hook may block writes
		return err
	}
	inUse, err := b.Runtime.VolumeInUse(ctx, b.Volume.Name)
	if err != nil {
		return err
	}
	switch {
	case b.Task.Spec.StopPods:
		b.snapshot.Kind = restic.KindWarmUp
		return b.betweenHooks(ctx, func(prepared bool) error { return b.saveLive(ctx, prepared, "") })
	case !inUse && len(b.Pods) == 0:
		return b.saveUnused(ctx)
	}
	instant := &pointInTime{job: b.Job, source: b.source.Dir}
	defer instant.release()
	if len(b.Hooks.Before) > 0 { // a hook may block the Pod
		instant.prepare(ctx)
	}
	return b.saveInUse(ctx, instant)
}

// saveInUse backs up a point-in-time copy. If there can be none, it backs up the files in use.
func (b *backupRun) saveInUse(ctx context.Context, instant *pointInTime) error {
	consistency := object.ConsistencyPointInTime
	err := b.betweenHooks(ctx, func(prepared bool) error {
		if prepared {
			consistency = object.ConsistencyHooks
		}
		instant.take(ctx)
		if instant.failure != nil {
			return b.saveLive(ctx, prepared, instant.failure.Error())
		}
		b.source.CopiedAt = instant.at
		return nil
	})
	if err != nil || instant.failure != nil {
		return err
	}
	err = instant.read(ctx, func(ctx context.Context, dir string) error { return b.save(ctx, dir, consistency) })
	if instant.failure != nil { // the copy had to go
		b.source.CopiedAt = time.Time{}
		return b.saveInUse(ctx, instant)
	}
	return err
}

// saveLive backs up the files in use, between the hooks. reason says why there is no point-in-time copy.
func (b *backupRun) saveLive(ctx context.Context, prepared bool, reason string) error {
	b.repo.Background = b.repo.Background && len(b.Hooks.Before) == 0 // a hook may have blocked the Pod
	if prepared {
		return b.save(ctx, b.source.Dir, object.ConsistencyHooks)
	}
	b.snapshot.LiveReason = reason
	return b.save(ctx, b.source.Dir, object.ConsistencyLive)
}

// saveUnused backs up a volume without Pods. It prefers a snapshot, which stays valid if a Pod starts.
func (b *backupRun) saveUnused(ctx context.Context) error {
	dir, release, err := b.Runtime.SnapshotVolume(ctx, b.Volume)
	if err == nil {
		defer release()
		b.source.CopiedAt = time.Now()
		return b.save(ctx, dir, object.ConsistencyPointInTime)
	}
	return b.saveStopped(ctx, func() error {
		if inUse, _ := b.Runtime.VolumeInUse(context.WithoutCancel(ctx), b.Volume.Name); inUse {
			return errPodStarted
		}
		return nil
	})
}

// saveStopped backs up files that nothing writes. It discards the backup if checkStillStopped then fails.
func (b *backupRun) saveStopped(ctx context.Context, checkStillStopped func() error) error {
	b.source.Check = checkStillStopped
	return b.save(ctx, b.source.Dir, object.ConsistencyStopped)
}

// save creates the snapshot of the files in dir.
func (b *backupRun) save(ctx context.Context, dir string, consistency object.Consistency) error {
	source := b.source
	source.Dir = dir
	b.snapshot.Consistency = string(consistency)
	b.snapshot.WAL = restic.WAL{}
	if isOneInstant := dir != b.source.Dir || consistency == object.ConsistencyStopped; isOneInstant {
		b.snapshot.WAL = wal.Position(ctx, dir)
	}
	saved, err := b.repo.Backup(ctx, source, b.snapshot)
	if err == nil {
		b.snapshot = saved
	}
	return err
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
		return b.Runtime.ExecSession(ctx, id, runtime.Command{Args: b.Hooks.Dump.Command}, streams)
	})
	if err != nil {
		return fmt.Errorf("the dump command %w", err)
	}
	if size.total == 0 {
		return errors.New("the dump command has printed nothing: it must write the dump to its standard output")
	}
	b.snapshot.DumpBytes = size.total
	return nil
}

// recordedGeneration returns the generation that a rebuild would find with the task's volume. That of the servers is
// higher until a Pod mounts the volume, and would make a backup look newer than its own volume.
func (j *Job) recordedGeneration(ctx context.Context) int64 {
	records, _ := j.Runtime.Volumes(ctx) // those that can be read
	for i := range records {
		if records[i].Name == j.Volume.Name {
			return lineage.BackupGeneration(&records[i])
		}
	}
	return lineage.BackupGeneration(j.Volume)
}
