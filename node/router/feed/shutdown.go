package feed

import (
	"context"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object/nodestate"
	"github.com/mainstay-cluster/mainstay/node/router"
)

// Shutdown makes the routers fail the health checks of load balancers. If there are any, it gives them time to notice.
// The routers keep serving, and report ready again once the next agent has started.
func (f *Feed) Shutdown(ctx context.Context) {
	f.mu.Lock()
	f.desired.isShuttingDown = true
	f.desired.Settings.NodeDraining = true
	f.needsFullUpdate = true
	needed := f.needsRouter
	f.mu.Unlock()
	if !needed {
		return
	}
	_ = f.submit(ctx, router.Update{}) // what is not served no longer matters
	f.mu.Lock()
	isChecked := slices.ContainsFunc(f.statuses, func(s router.Status) bool { return s.HasLoadBalancer })
	f.mu.Unlock()
	if isChecked {
		f.Log.Info("waiting for load balancers to notice the shutdown", "for", nodestate.LoadBalancerDelay)
		backoff.Sleep(ctx, nodestate.LoadBalancerDelay)
	}
}
