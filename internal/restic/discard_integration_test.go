//go:build integration && linux

package restic

import (
	"errors"
	"runtime"
	"sync"
	"testing"

	"github.com/mainstay-cluster/mainstay/test/s3test"
)

func TestP13DiscardedSnapshotIsNeverChosen(t *testing.T) {
	s3 := s3test.Start(t, "127.0.0.1:0")
	repo, source := openRepo(t, s3.Target(), s3test.Credentials()), Directory{Dir: t.TempDir()}
	_, err := repo.Prepare(t.Context())
	must(t, err)
	good, err := repo.Backup(t.Context(), source, aBackup)
	must(t, err)
	wantOnlyGood := func(after string) {
		listed, err := openRepo(t, s3.Target(), s3test.Credentials()).Snapshots(t.Context())
		if err != nil || len(listed) != 1 || listed[0].ShortID() != good.ShortID() {
			t.Errorf("after %s, another machine lists %d snapshots: %v", after, len(listed), err)
		}
	}
	source.Check = func() error { return errors.New("a Pod has started") }
	_, err = repo.Backup(t.Context(), source, aBackup)
	wantError(t, err, "a Pod has started")
	wantOnlyGood("a failure")

	s3.DenyDeletes()
	_, err = repo.Backup(t.Context(), source, aBackup)
	wantError(t, err, "a Pod has started")
	wantOnlyGood("a failure on an append-only target")

	source.Check = func() error { runtime.Goexit(); return nil }
	var agent sync.WaitGroup
	agent.Go(func() { _, _ = repo.Backup(t.Context(), source, aBackup) })
	agent.Wait()
	restarted, err := Open(repo.cfg)
	must(t, err)
	defer restarted.Close()
	_, err = restarted.Prepare(t.Context())
	must(t, err)
	wantOnlyGood("a crash")
}
