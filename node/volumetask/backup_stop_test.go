package volumetask

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestP5StoppedPodsStartAgainWhenProgressEnds(t *testing.T) {
	for name, tc := range map[string]struct {
		progressFor, wantDown time.Duration
		wantErr               error
	}{
		"no progress":   {0, time.Minute, errStalled},
		"some progress": {5 * time.Minute, 6 * time.Minute, errStalled},
		"no end":        {time.Hour, 15 * time.Minute, errStoppedTooLong},
	} {
		synctest.Test(t, func(t *testing.T) {
			job, rt := newHookJob(t)
			var down time.Duration
			err := job.whileStopped(t.Context(), func(ctx context.Context, progress func(done, total int64)) error {
				for ; rt.stopped.Load() && down < time.Hour; down += time.Second { // it ignores ctx, like a hung mount
					progress(int64(min(down, tc.progressFor)), 0)
					time.Sleep(time.Second)
					synctest.Wait()
				}
				return context.Cause(ctx)
			})
			if down != tc.wantDown || !errors.Is(err, tc.wantErr) {
				t.Errorf("%s: down for %s, error %v", name, down, err)
			}
		})
	}
}

func TestFailedBackupDoesNotStopItsPodsAgain(t *testing.T) {
	withRunner(t, func(r *runnerRig) {
		backup := copyingTask("a", object.TaskBackup)
		backup.Spec.StopPods, backup.Spec.Step = true, object.StepFinish
		r.edit(func() { r.step = func(context.Context, *Job) error { return errStalled } })
		r.add(backup)
		r.advance(time.Minute)
		r.want("a:Finish", "report")
	})
}

func TestWriteDuringAStoppedBackupIsNoticed(t *testing.T) {
	dir := t.TempDir()
	check := watchForWrites(dir)
	if err := cmp.Or(check(), os.WriteFile(filepath.Join(dir, "export"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if err := check(); !errors.Is(err, errWrittenWhileStopped) {
		t.Errorf("got %v", err)
	}
}
