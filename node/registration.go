package node

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
)

// register tells a server about this node and its Pods, and returns the store version that includes them.
func (a *agent) register(ctx context.Context) (version uint64, err error) {
	a.waitForInitialStatus(ctx)
	r := nodeproto.Registration{Cluster: a.cfg.Cluster, Address: a.cfg.Address, Pods: []corev1.Pod{}}
	a.deps.hooks.register(ctx, &r)
	for _, w := range a.allWorkers() {
		r.Pods = append(r.Pods, *w.snapshot())
	}
	a.mu.Lock()
	for uid := range a.podVersions {
		if a.workers[uid] != nil {
			a.podVersions[uid] = "" // the store may be new, with versions that start at 1 again
		}
	}
	state := a.state
	state.RoutingError = a.deps.routes.Problem()
	state.Routing = a.deps.routes.Conditions()
	// The Pod range in the response is applied before any Pod starts.
	state.NetworkReady = state.NetworkError == "" && !state.Overlap.isRefused()
	r.Node = newNode(&a.cfg, a.deps.hostIPs, state, a.deps.hooks, time.Now())
	if a.network.PodCIDR.IsValid() {
		r.Node.Spec.PodCIDR = a.network.PodCIDR.String()
	}
	preserveConditionTimes(&r.Node.Status, &a.lastNodeStatus)
	a.lastNodeStatus = r.Node.Status
	a.hasFullStatus = true
	a.mu.Unlock()
	resp, err := a.cfg.Client.Register(ctx, r)
	if err != nil {
		return 0, fmt.Errorf("register node %s: %w", a.cfg.Name, err)
	}
	a.resendNodeStatus()
	a.storeID = resp.Store
	a.updateServers(resp.Servers)
	if err := a.configureNetwork(ctx, resp); err != nil {
		return 0, err
	}
	if !wakeup.IsClosed(a.rangesAccepted) {
		return resp.Version, nil // checkRanges has logged why
	}
	a.cfg.Log.Info("node registered",
		"node", a.cfg.Name, "podCIDR", resp.PodCIDR, "pods", len(r.Pods), "adopted", resp.Adopted)
	return resp.Version, nil
}

// waitForInitialStatus waits a moment for the readiness probes of Pods that are already running.
func (a *agent) waitForInitialStatus(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, initialStatusWait)
	defer cancel()
	for _, w := range a.allWorkers() {
		select {
		case <-w.initialProbesDone:
		case <-ctx.Done():
			return
		}
	}
}
