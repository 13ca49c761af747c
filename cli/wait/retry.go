package wait

import (
	"context"
	"errors"
	"time"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

const (
	// retryGrace is how long a rejection may be outdated. By then, a server has polled at the default interval.
	retryGrace = 20 * time.Second
	// retryInterval is the pause between two looks at such a rejection.
	retryInterval = 2 * time.Second
)

// awaitOutcome is like run, but gives the cluster time to revise a rejection from before the wait.
func (w *waiter) awaitOutcome(ctx context.Context, c *client.Client) error {
	for {
		err := w.run(ctx, c)
		if !errors.Is(err, errDecided) || !w.mayBeRetried(time.Now()) {
			return err
		}
		if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < 2*retryInterval {
			return err // the verdict says more than a timeout
		}
		w.requestPoll(ctx, c)
		w.awaitsRetry = true
		w.unconfirmed = "it was rejected, but the cluster is about to check it again"
		w.showProgress(time.Now())
		w.unconfirmed = ""
		if !backoff.Sleep(ctx, retryInterval) {
			return context.Cause(ctx)
		}
	}
}

// mayBeRetried reports whether the cause of the commit's rejection may be gone: its check may have been rerun, or
// another repository has just moved.
func (w *waiter) mayBeRetried(now time.Time) bool {
	found := w.matches()
	if len(found) != 1 || found[0].Status.Phase != object.RevisionRejected || now.Sub(w.startedAt) >= retryGrace {
		return false
	}
	if w.status().QueuedCommit(w.hash) != nil {
		return !w.wasWaiting
	}
	rejected, active := found[0], w.revisions[w.cluster.Status.Revision]
	if active == nil || w.status().Head != rejected.Spec.Commit {
		return false
	}
	hasMoved := active.Spec.Submodule != w.submodule && active.Spec.Sequence > rejected.Spec.Sequence
	return hasMoved && (active.Status.EndedAt == nil || now.Sub(active.Status.EndedAt.Time) < retryGrace)
}
