package routing

import (
	"context"
	"slices"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/wakeup"
)

// propagationDelay is the minimum time that other nodes get to stop sending connections to a Pod after this node has
// stopped. All nodes receive the change at the same time, and each needs a few milliseconds to update its rules, or a
// few hundred if overloaded. If this node took longer than propagationDelay, the other nodes get as much time as this
// node took.
const propagationDelay = time.Second

// drainRequest is a pending call to Drain.
type drainRequest struct {
	uid            types.UID
	waitForServers bool          // wait until the servers know that the Pod is not ready
	done           chan struct{} // closed when no Service sends new connections to the Pod
	hadTraffic     bool          // during Drain, a Service routed to the Pod or listed it as terminating
}

// Drain waits until no Service sends new connections to a Pod of this node, or until ctx is done. It returns
// immediately if no Service routes to the Pod.
func (f *Follower) Drain(ctx context.Context, uid types.UID) {
	f.waitForDrain(ctx, &drainRequest{uid: uid})
}

// Withdraw is like Drain for a Pod that this node has itself marked not ready. Other nodes learn of the change from the
// servers, so Withdraw waits until the servers report it.
func (f *Follower) Withdraw(ctx context.Context, uid types.UID) {
	f.waitForDrain(ctx, &drainRequest{uid: uid, waitForServers: true, hadTraffic: true})
}

func (f *Follower) waitForDrain(ctx context.Context, d *drainRequest) {
	if !wakeup.IsClosed(f.known) {
		return
	}
	start := time.Now()
	d.done = make(chan struct{})
	f.mu.Lock()
	f.drains = append(f.drains, d)
	f.mu.Unlock()
	f.local.wake.Send()
	select {
	case <-d.done:
	case <-ctx.Done():
		return
	}
	if d.hadTraffic && f.hasOtherSenders() {
		backoff.Sleep(ctx, max(propagationDelay, time.Since(start)))
	}
}

// hasOtherSenders reports whether requests may still be on their way: from other nodes, or from an HTTP router.
func (f *Follower) hasOtherSenders() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.received.Peers) > 1 || len(f.received.Hosts) > 0
}

// completeDrains completes each drain whose Pod gets no new connections under the current rules.
func (f *Follower) completeDrains() {
	f.mu.Lock()
	defer f.mu.Unlock()
	var remaining []*drainRequest
	for _, d := range f.drains {
		routed, terminating := f.routesTo(d.uid)
		if d.waitForServers {
			routed = isServing(f.received, d.uid)
		}
		d.hadTraffic = d.hadTraffic || routed || terminating // terminating: other nodes may not have stopped yet
		if routed {
			remaining = append(remaining, d)
			continue
		}
		close(d.done)
	}
	f.drains = remaining
}

// isServing reports whether a Service lists a Pod as serving. Unlike Ready, Serving becomes false even with
// publishNotReadyAddresses.
func isServing(n *nodeproto.Network, uid types.UID) bool {
	serving := func(e discoveryv1.Endpoint) bool {
		return e.TargetRef != nil && e.TargetRef.UID == uid && ptr.Deref(e.Conditions.Serving, false)
	}
	for service, byName := range n.Slices {
		if dockeropts.HasServiceNames(n.Services[service]) {
			continue
		}
		for _, s := range byName {
			if slices.ContainsFunc(s.Endpoints, serving) {
				return true
			}
		}
	}
	return false
}

// routesTo reports whether a Service sends new connections to a Pod, and whether a Service lists the Pod as
// terminating.
func (f *Follower) routesTo(uid types.UID) (routed, terminating bool) {
	isPod := func(e discoveryv1.Endpoint) bool { return e.TargetRef != nil && e.TargetRef.UID == uid }
	for service, byName := range f.view.Slices {
		if dockeropts.HasServiceNames(f.view.Services[service]) {
			continue // such names resolve for as long as the Pod runs
		}
		for _, s := range byName {
			i := slices.IndexFunc(s.Endpoints, isPod)
			if i >= 0 {
				routed = routed || ptr.Deref(s.Endpoints[i].Conditions.Ready, false)
				terminating = terminating || ptr.Deref(s.Endpoints[i].Conditions.Terminating, false)
			}
		}
	}
	return routed, terminating
}
