package routing

import (
	"context"
	"math"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// listingBackoff spaces the lists of a drained Pod's connections. It adds to the time of a replacement.
var listingBackoff = backoff.Exponential{First: 5 * time.Millisecond, Max: 100 * time.Millisecond}

// maxReusedWait limits the wait for a connection on which the Pod has sent something, while other clients are held. It
// may be a stream, such as a WebSocket, whose last message needs no response.
const maxReusedWait = 2 * time.Second

// AwaitRequests waits until a drained Pod has responded to the requests of all HTTP routers, or until ctx is done. This
// node's router counts its requests. Those of other nodes close their idle connections to a drained Pod, so any that
// remains is in use. If the Pod's other clients are held or redirected, it also waits for their requests.
func (f *Follower) AwaitRequests(
	ctx context.Context, pod runtime.Sandbox, connections func(runtime.Sandbox) ([]runtime.Connection, error),
) {
	if !pod.IP.IsValid() {
		return
	}
	for _, r := range f.cfg.Subscribers {
		if r.AwaitRequests != nil {
			r.AwaitRequests(ctx, pod.IP)
		}
	}
	routers, ports := f.remoteRoutesTo(pod.UID)
	list := func() []runtime.Connection {
		all, _ := connections(pod) // after an error, there is nothing to wait for
		return all
	}
	switch f.diversionFrom(ctx, pod.UID) {
	case held:
		isAnswered := func(c runtime.Connection) bool { return !c.AwaitsResponse }
		awaitResponses(ctx, slices.DeleteFunc(list(), isAnswered), list, maxReusedWait)
	case redirected: // nobody waits for this Pod to stop
		awaitResponses(ctx, slices.DeleteFunc(list(), isIdle), list, math.MaxInt64)
		awaitPause(ctx, list)
	}
	isRequest := func(c runtime.Connection) bool {
		return !c.IsClosed && routers[c.Peer] && slices.Contains(ports, int32(c.Port))
	}
	for n := 1; len(ports) > 0; n++ {
		all, err := connections(pod)
		if err != nil || !slices.ContainsFunc(all, isRequest) || !backoff.Sleep(ctx, listingBackoff.Delay(n)) {
			return
		}
	}
}

// diversion is what happens to new connections to a Pod that stops.
type diversion = int32

const (
	notDiverted diversion = iota
	held
	redirected
)

func (f *Follower) diversionFrom(ctx context.Context, uid types.UID) diversion {
	if !wakeup.IsClosed(f.known) {
		return notDiverted
	}
	var found atomic.Int32
	f.await(ctx, func() bool {
		if isHeld(f.view, uid) {
			found.Store(held)
		} else if _, isRedirected := f.redirectsFrom(uid); isRedirected {
			found.Store(redirected)
		}
		return true
	})
	return found.Load()
}

// awaitResponses waits until a Pod has sent its responses on some connections. A program that stops resets
// the connections that it has not accepted yet, and many do not finish their requests. Idle connections are not
// awaited, since their clients may keep them forever. limit applies once the Pod has sent something on a connection.
func awaitResponses(
	ctx context.Context, awaited []runtime.Connection, list func() []runtime.Connection, limit time.Duration,
) {
	began := time.Now()
	for n := 1; len(awaited) > 0 && backoff.Sleep(ctx, listingBackoff.Delay(n)); n++ {
		awaited = slices.DeleteFunc(list(), func(c runtime.Connection) bool {
			isContinued := func(earlier runtime.Connection) bool { return continues(c, earlier) }
			return !slices.ContainsFunc(awaited, isContinued) || isIdle(c) || c.Sent > 0 && time.Since(began) >= limit
		})
	}
}

func isIdle(c runtime.Connection) bool { return !c.AwaitsResponse && !c.IsResponding }

// continues reports whether two states are of the same connection, and no further request has arrived between them.
func continues(c, earlier runtime.Connection) bool {
	isSame := c.Port == earlier.Port && c.Peer == earlier.Peer && c.PeerPort == earlier.PeerPort
	isStillReceiving := earlier.AwaitsResponse && c.Sent == earlier.Sent
	return isSame && (c.Received == earlier.Received || isStillReceiving)
}

// awaitPause waits for a moment in which a Pod has no request. No redirect moves a connection that a client keeps, so
// more requests may arrive on it.
func awaitPause(ctx context.Context, list func() []runtime.Connection) {
	hasRequest := func(c runtime.Connection) bool { return c.AwaitsResponse }
	for n := 1; slices.ContainsFunc(list(), hasRequest); n++ {
		if !backoff.Sleep(ctx, listingBackoff.Delay(n)) {
			return
		}
	}
}

// remoteRoutesTo returns the addresses that the routers of other nodes connect from, and the ports of a Pod that they
// connect to.
func (f *Follower) remoteRoutesTo(uid types.UID) (routers map[netip.Addr]bool, ports []int32) {
	f.mu.Lock()
	defer f.mu.Unlock()
	routers = map[netip.Addr]bool{}
	for name, peer := range f.received.Peers {
		if name == f.cfg.Node || !peer.Router || peer.Down {
			continue
		}
		address, _ := netip.ParseAddr(peer.Address) // a zero address matches no connection
		pods, _ := netip.ParsePrefix(peer.PodCIDR)
		routers[address], routers[pods.Addr().Next()] = true, true
	}
	if len(routers) == 0 {
		return nil, nil
	}
	return routers, routedPorts(f.received, uid)
}

// routedPorts returns the ports of a Pod in the Services that Hosts route to.
func routedPorts(n *nodeproto.Network, uid types.UID) (ports []int32) {
	services := map[types.NamespacedName]bool{}
	for _, host := range n.Hosts {
		for b := range host.Backends() {
			services[types.NamespacedName{Namespace: b.Namespace, Name: b.Service}] = true
		}
	}
	for service := range services {
		for _, s := range n.Slices[service] {
			if !hasEndpoint(s, uid) {
				continue
			}
			for _, p := range s.Ports {
				ports = append(ports, ptr.Deref(p.Port, 0))
			}
		}
	}
	return ports
}
