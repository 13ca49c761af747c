package volumetask

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/restic"
)

const (
	// maxStall is how long Pods stay stopped for a copy that makes no progress, or for a Move without servers.
	maxStall = time.Minute
	// maxStop is how long they stay stopped for a backup in any case. Servers give up after the same time.
	maxStop = 15 * time.Minute
)

var (
	errStalled = fmt.Errorf("the backup made no progress for %s, so the Pods were started again: check the target",
		maxStall)
	errWrittenWhileStopped = errors.New("the volume has changed although its containers were stopped, " +
		"perhaps by `mainstay exec --fresh`: run `mainstay backup now`")
	errStoppedTooLong = fmt.Errorf("gave up after %s, so that the Pods can start again", maxStop)
)

// whileStopped calls work while the claim's Pods are stopped. They start again as soon as the context of work ends,
// even if work itself hangs. It ends if work stops reporting progress.
func (j *Job) whileStopped(ctx context.Context, work func(context.Context, func(done, total int64)) error) error {
	ctx, cancelTimeout := context.WithTimeoutCause(ctx, maxStop, errStoppedTooLong)
	defer cancelTimeout()
	restart, err := j.stopPods(ctx, j.claim())
	if err != nil {
		return err
	}
	defer restart()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(ctx, restart)()
	stall := time.AfterFunc(maxStall, func() { cancel(errStalled) })
	defer stall.Stop()
	var last atomic.Int64
	return work(ctx, func(done, total int64) {
		if last.Swap(done) != done {
			stall.Reset(maxStall)
		}
		j.Progress(done, total)
	})
}

// finish stops the claim's Pods, and backs up its volume.
func (b *backupRun) finish(ctx context.Context, snapshots []restic.Snapshot) error {
	warmUp := newestSnapshot(snapshots, func(s restic.Snapshot) bool {
		return s.Task == b.snapshot.Task && s.Kind == restic.KindWarmUp
	})
	b.snapshot.Dump, b.snapshot.DumpBytes = warmUp.Dump, warmUp.DumpBytes
	return b.whileStopped(ctx, func(ctx context.Context, progress func(done, total int64)) error {
		b.source.Progress = progress
		checkUnchanged := func() error { return nil }
		if provision.IsProvisionedVolume(b.Volume) { // the owner of a host path may have other writers on purpose
			checkUnchanged = watchForWrites(b.source.Dir)
		}
		return b.saveStopped(ctx, func() error { return cmp.Or(context.Cause(ctx), checkUnchanged()) })
	})
}

// watchForWrites returns a function that fails if something below dir has been modified meanwhile.
func watchForWrites(dir string) func() error {
	sumOfTimes := func() (sum int64) {
		_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
			if err == nil { // restic reports what cannot be read
				sum += info.ModTime().UnixNano()
			}
			return nil
		})
		return sum
	}
	before := sumOfTimes()
	return func() error {
		if sumOfTimes() != before {
			return errWrittenWhileStopped
		}
		return nil
	}
}
