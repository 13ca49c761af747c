package recovery

import (
	"context"
	"errors"
	"sync"

	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
)

// leadOnce starts the log of a single server, and calls do while it is the leader.
func leadOnce(ctx context.Context, raft *raftlog.Log, do func(term context.Context) error) error {
	var result error
	ctx, done := context.WithCancel(ctx)
	defer done()
	called := false
	err := raft.RunLeader(ctx, func(term context.Context) error {
		called, result = true, do(term)
		done()
		return result
	})
	if called {
		return result
	}
	return errors.Join(err, raft.Err())
}

// writeOnce writes one transaction.
func writeOnce(ctx context.Context, raft *raftlog.Log, store *state.Store, write func(*state.Txn) error) error {
	var committer sync.WaitGroup
	defer committer.Wait()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	committer.Go(func() { stop(store.Commit(ctx, raft)) })
	if err := store.WaitForLeadership(ctx); err != nil {
		return err
	}
	_, err := store.Update(ctx, write)
	return err
}
