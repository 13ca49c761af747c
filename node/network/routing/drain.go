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
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
)

// propagationDelay is the minimum time that other nodes get to stop sending connections to a Pod after this node has
// stopped. All nodes receive the change at the same time, and each needs a few milliseconds to update its rules, or a
// few hundred if overloaded. If this node took longer than propagationDelay, the other nodes get as much time as this
// node took.
const propagationDelay = time.Second

// Drain waits until new connections to a Pod of this node go elsewhere or are held, or until ctx is done. It returns
// immediately if no Service routes to the Pod.
func (f *Follower) Drain(ctx context.Context, uid types.UID) {
	f.waitForDrain(ctx, func() (routed, needsDelay bool) {
		routed, terminating := f.routesTo(uid)
		hadTraffic := routed || terminating // terminating: other nodes may not have stopped yet
		isReady, isRedirected := f.redirectsFrom(uid)
		if isRedirected {
			return routed || isReady, true // a client may have resolved the address just before
		}
		return routed || isReady, (hadTraffic || isHeld(f.view, uid)) && f.hasOtherNodes()
	})
}

// Withdraw is like Drain for a Pod that this node has itself marked not ready. Other nodes learn of the change from the
// servers, so Withdraw waits until the servers report it.
func (f *Follower) Withdraw(ctx context.Context, uid types.UID) {
	f.waitForDrain(ctx, func() (routed, needsDelay bool) {
		return isServing(f.received, uid) || f.hasUnreportedPause(uid), f.hasOtherNodes()
	})
}

// waitForDrain waits until check reports that a Pod is not routed to. If any check has asked for a delay, the other
// senders then get time to follow.
func (f *Follower) waitForDrain(ctx context.Context, check func() (routed, needsDelay bool)) {
	if !wakeup.IsClosed(f.known) {
		return
	}
	start := time.Now()
	isDelayed := false
	drained := f.await(ctx, func() bool {
		routed, needsDelay := check()
		isDelayed = isDelayed || needsDelay
		return !routed
	})
	if drained && isDelayed {
		backoff.Sleep(ctx, max(propagationDelay, time.Since(start)))
	}
}

// waiter is a pending call to await.
type waiter struct {
	isMet func() bool
	done  chan struct{} // closed once isMet has returned true
}

// await waits until a condition holds for the network that the subscribers have applied. It returns false if ctx is
// done first. The sync loop calls isMet, and holds mu meanwhile.
func (f *Follower) await(ctx context.Context, isMet func() bool) bool {
	w := &waiter{isMet: isMet, done: make(chan struct{})}
	f.mu.Lock()
	f.waiters = append(f.waiters, w)
	f.mu.Unlock()
	f.wake.Send()
	select {
	case <-w.done:
		return true
	case <-ctx.Done():
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.waiters = slices.DeleteFunc(f.waiters, func(other *waiter) bool { return other == w })
	return false
}

// releaseWaiters ends each call to await whose condition holds.
func (f *Follower) releaseWaiters() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.waiters = slices.DeleteFunc(f.waiters, func(w *waiter) bool {
		met := w.isMet()
		if met {
			close(w.done)
		}
		return met
	})
}

// hasOtherNodes reports whether the cluster has several nodes. The caller holds mu.
func (f *Follower) hasOtherNodes() bool { return len(f.received.Peers) > 1 }

// redirectsFrom reports whether a Pod belongs to a Compose service with another Pod, to which its clients are
// redirected. isReady is true until the servers call it terminating, which begins any redirect or hold.
func (f *Follower) redirectsFrom(uid types.UID) (isReady, isRedirected bool) {
	for service := range f.members {
		var own *discoveryv1.EndpointConditions
		hasOther := false
		for _, s := range f.view.Slices[service] {
			for i, e := range s.Endpoints {
				if e.TargetRef != nil && e.TargetRef.UID == uid {
					own = &s.Endpoints[i].Conditions
				} else {
					hasOther = hasOther || acceptsNewClients(&e.Conditions)
				}
			}
		}
		if own != nil {
			return acceptsNewClients(own), hasOther
		}
	}
	return false, false
}

func acceptsNewClients(c *discoveryv1.EndpointConditions) bool {
	return ptr.Deref(c.Ready, false) && !ptr.Deref(c.Terminating, false)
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
