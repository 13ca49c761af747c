package gitsync_test

import (
	"testing"

	"golang.org/x/sync/semaphore"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestClusterLockIsHeldOnlyWhileACommitIsStored(t *testing.T) {
	r := newRepo(t)
	commit := r.put("a", "1")
	lock := semaphore.NewWeighted(1)
	c := follow(t, statetest.New(t), gitsync.Config{
		Repo:        r.dir,
		ClusterLock: lock,
		OnActivate: func(*state.Snapshot, []plan.Desired, *plan.Plan) {
			if lock.TryAcquire(1) {
				lock.Release(1)
				t.Error("the lock is free during the activation")
			}
		},
	})
	c.awaitActive(commit)
	c.stop()
	if !lock.TryAcquire(1) {
		t.Error("the lock is still held")
	}
}
