package api

import (
	"context"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

const (
	// maxWorkingDryRuns is low because each may load the whole cluster on all cores, and start a child process.
	maxWorkingDryRuns = 2
	// maxOpenDryRuns includes those that wait.
	maxOpenDryRuns = 32
	// dryRunTimeout includes the wait. The value is kube-apiserver's for any request.
	dryRunTimeout = time.Minute
)

// dryRunQueue limits the dry runs of one server. Both channels are semaphores.
type dryRunQueue struct{ open, working chan struct{} }

func newDryRunQueue() dryRunQueue {
	return dryRunQueue{make(chan struct{}, maxOpenDryRuns), make(chan struct{}, maxWorkingDryRuns)}
}

// run waits for its turn and calls work. work must not wait for the client, or slow clients could block the others.
func (q dryRunQueue) run(ctx context.Context, work func(context.Context) error) error {
	select {
	case q.open <- struct{}{}:
		defer func() { <-q.open }()
	default:
		return apierrors.NewTooManyRequests("too many dry runs are in progress: try again", 1)
	}
	late := apierrors.NewTimeoutError("the dry run timed out: use `mainstay plan`", 0)
	ctx, cancel := context.WithTimeoutCause(ctx, dryRunTimeout, late)
	defer cancel()
	select {
	case q.working <- struct{}{}:
		defer func() { <-q.working }()
		return work(ctx)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
