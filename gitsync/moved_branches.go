package gitsync

import (
	"context"
	"slices"
	"sync"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/fetch"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// pollsPerBranchCheck makes the checks of pinned branches five minutes apart by default. Each one lists all refs of
// somebody else's repository.
const pollsPerBranchCheck = 20

// branchWatcher reports when a branch has moved that the active commit reads from another repository.
type branchWatcher struct {
	*syncEnv
	loader         *load.Loader
	branchRequests sync.Map // a branchRequest by the key of its input
}

// rememberBranches tells watchBranches what the inputs of a valid commit ask for. The store has only their results.
func (w *branchWatcher) rememberBranches(inputs []remote.Input) {
	for _, in := range inputs {
		if request := in.Request(); fetch.MayBeBranch(request.Ref) {
			request.Secrets = nil // they hold the whole load
			w.branchRequests.Store(in.Key, branchRequest{request, in.Request().Input().Secrets})
		}
	}
}

// branchRequest is the request for an input that may be a branch.
type branchRequest struct {
	remote.Request
	secretNames []string
}

// watchBranches records which branches have left the commits that the active revision pins. It deploys nothing (P1).
func (w *branchWatcher) watchBranches(ctx context.Context) error {
	for backoff.Sleep(ctx, pollsPerBranchCheck*w.PollInterval()) {
		view := w.store.View()
		active, ok := state.Get[*object.Revision](view, state.Key{Name: tables.LastGoodRevision(view)})
		if !ok || tables.Level(view) < object.SafeguardsLevel {
			continue
		}
		moved := w.findMovedBranches(ctx, view, active.Spec.Inputs)
		if slices.Equal(moved, tables.Cluster(view).Status.MovedBranches) {
			continue
		}
		if err := w.recordMovedBranches(ctx, moved); err != nil {
			w.log.Debug("record the moved branches", "err", err) // the next check tries again
		}
	}
	return context.Cause(ctx)
}

// findMovedBranches asks the hosts of inputs. For one that does not answer, it keeps what is known.
func (w *branchWatcher) findMovedBranches(
	ctx context.Context, view state.Reader, inputs []object.RemoteInput,
) (moved []object.MovedBranch) {
	known := tables.Cluster(view).Status.MovedBranches
	for _, in := range inputs {
		head, ok := w.branchHead(ctx, view, in)
		if i := slices.IndexFunc(known, func(m object.MovedBranch) bool { return m.Describes(in) }); !ok && i >= 0 {
			head = known[i].Head
		}
		if head != "" && head != in.Source {
			moved = append(moved, object.MovedBranch{Key: in.Key, Pinned: in.Source, Head: head})
		}
	}
	return moved
}

// branchHead returns the commit of an input's branch. ok is false if that is not known.
func (w *branchWatcher) branchHead(
	ctx context.Context, view state.Reader, in object.RemoteInput,
) (head string, ok bool) {
	remembered, ok := w.branchRequests.Load(in.Key)
	if !ok {
		return "", false
	}
	request := remembered.(branchRequest)
	for _, name := range request.secretNames {
		request.Secrets = append(request.Secrets, liveSecret(view, name))
	}
	head, err := w.newServerFetcher(w.loader.Network()).branchHead(ctx, request.Request)
	if err != nil {
		w.log.Debug("look up a pinned branch", "url", in.URL, "err", withoutUserinfo(err.Error()))
	}
	return head, err == nil
}

func (w *branchWatcher) recordMovedBranches(ctx context.Context, moved []object.MovedBranch) error {
	if err := w.ClusterLock.Acquire(ctx, 1); err != nil {
		return err
	}
	defer w.ClusterLock.Release(1)
	return w.updateStatus(ctx, func(status *object.ClusterStatus) { status.MovedBranches = moved })
}
