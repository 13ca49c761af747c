package wait

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cluster/builds"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// buildCheckInterval is how much of the default timeout may be used up by the end of a build.
const buildCheckInterval = time.Minute

// withDefaultTimeout is like context.WithTimeoutCause, but the time starts again while the commit has a check or a
// build in progress. Both have their own deadlines. Builds count only with the permission to list them.
func withDefaultTimeout(ctx context.Context, c *client.Client, hash string) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(defaultWaitTimeout, func() { cancel(errTimeout) })
	isAwaited := func(b *object.Build) bool { return strings.HasPrefix(b.Spec.Commit, hash) && builds.IsInProgress(b) }
	done := make(chan struct{})
	go func() {
		defer close(done)
		for backoff.Sleep(ctx, buildCheckInterval) {
			all, _, _ := client.List[*object.Build](client.WithOptionalReads(ctx), c, "", nil)
			cluster, _ := client.Cluster(ctx, c, nil) // the watch reports errors
			isChecked := func(submodule string) bool {
				queued := cluster.Status.Of(submodule).QueuedCommit(hash)
				return queued != nil && queued.State == object.CheckPending
			}
			if slices.ContainsFunc(all, isAwaited) || slices.ContainsFunc(cluster.Status.Submodules(), isChecked) {
				timer.Reset(defaultWaitTimeout)
			}
		}
	}()
	return ctx, func() {
		cancel(nil)
		<-done
		timer.Stop()
	}
}
