//go:build integration && linux

package restic

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// On a frozen file system, not even SIGKILL ends restic.
func TestP13BackupToAFrozenTargetEndsAndIsNotRepeatedMeanwhile(t *testing.T) {
	disk := testhost.NewDisk(t, 64<<20)
	repo := openRepo(t, disk.Dir, nil)
	_, err := repo.Prepare(t.Context())
	must(t, err)
	ctx, cancel := context.WithCancelCause(t.Context())
	errLate := errors.New("too late")
	var thaw func() error
	_, err = repo.BackupStream(ctx, func(_ context.Context, w io.Writer) (err error) {
		// This is more than a pipe holds, so restic has its lock afterwards. It will hang when it removes that.
		if _, err := w.Write(make([]byte, 1<<20)); err != nil {
			return err
		}
		thaw, err = disk.Freeze(5 * time.Minute)
		cancel(errLate)
		return err
	}, Snapshot{Kind: KindWAL, File: "file"})
	if !errors.Is(err, errLate) {
		t.Fatalf("the backup has returned %v", err)
	}
	_, err = repo.Snapshots(t.Context())
	wantError(t, err, errStillStuck.Error())

	must(t, thaw())
	for repo.cache.isStuck() {
		time.Sleep(10 * time.Millisecond)
	}
	if count := countSnapshots(t, repo); count != 0 {
		t.Errorf("there are %d snapshots", count)
	}
}
