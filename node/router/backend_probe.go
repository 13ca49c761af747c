package router

import (
	"context"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
)

const (
	// maxUpdateInterval is three times the interval at which a running agent sends updates.
	maxUpdateInterval = 15 * time.Second
	// probeInterval is the least time between two probes, because anyone can ask whether a router is ready.
	probeInterval       = time.Second
	maxConcurrentProbes = 32
)

// backendProbe finds out whether a router's backends still accept connections once its routes may be out of date.
type backendProbe struct {
	requested wakeup.Signal
	hasFailed atomic.Bool
}

func (t *routingTable) mayBeStale() bool {
	return t.settings.HasLostServers || time.Since(t.updatedAt) > maxUpdateInterval
}

// hasLostBackend returns the result of the last probe, and requests the next one. With current routes it is false:
// every other router would fail in the same way.
func (r *Router) hasLostBackend(t *routingTable) bool {
	if !t.mayBeStale() {
		r.backendProbe.hasFailed.Store(false)
		return false
	}
	r.backendProbe.requested.Send()
	return r.backendProbe.hasFailed.Load()
}

// probeLoop probes the backends on request, until ctx ends.
func (r *Router) probeLoop(ctx context.Context) error {
	for r.backendProbe.requested.Wait(ctx) {
		r.probeBackends(ctx)
		backoff.Sleep(ctx, probeInterval)
	}
	return nil
}

func (r *Router) probeBackends(ctx context.Context) {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxConcurrentProbes)
	for port := range r.routedPorts() {
		g.Go(func() error { return connectToAny(ctx, port.Endpoints) })
	}
	err := g.Wait()
	if hadFailed := r.backendProbe.hasFailed.Swap(err != nil); err != nil && !hadFailed {
		r.Log.Warn("not ready: the routes may be out of date, and a backend does not respond", "err", err)
	}
}

// routedPorts returns the ports to which some rule sends requests.
func (r *Router) routedPorts() map[*servicePort]bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	ports := map[*servicePort]bool{}
	for _, host := range r.config.Hosts {
		for i := range host.Rules {
			for _, b := range host.Rules[i].Backends {
				port := r.service(ServiceName{Namespace: b.Namespace, Name: b.Service}).port(b.Port, b.PortName)
				if port != nil && b.Weight > 0 {
					ports[port] = true
				}
			}
		}
	}
	return ports
}

// connectToAny returns an error if there are addresses, but none accepts a connection. A Service that was stopped or
// down anyway must not take the other hosts out of the load balancer.
func connectToAny(ctx context.Context, addresses []netip.AddrPort) (lastErr error) {
	dialer := net.Dialer{Timeout: connectTimeout}
	for _, address := range addresses {
		conn, err := dialer.DialContext(ctx, "tcp", address.String())
		if err == nil {
			return conn.Close()
		}
		lastErr = err
	}
	return lastErr
}
