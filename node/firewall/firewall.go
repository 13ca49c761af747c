// Package firewall finds out whether a firewall blocks traffic from the node's Pods to the nameserver, to each other or
// to Pods of other nodes. It sends packets from links like those of Pods, so it need not understand any firewall's
// rules. It identifies the firewall only to name the command that solves the problem. It changes no rules. Start at
// Watch.Run.
package firewall

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/object"
)

const (
	// tryEvery is the interval between probes, and so how soon a new firewall is noticed. A probe takes a fraction of a
	// millisecond.
	tryEvery = 10 * time.Second
	// tryAgain is the pause after a failed probe. Only sureAfter failures in a row count, since packets may get lost
	// for other reasons.
	tryAgain  = time.Second
	sureAfter = 3
)

// Config configures a Watch.
type Config struct {
	Node string // this node's name
	Plug Plug
	Ping Ping // nil if other nodes should not be tried
	Log  *slog.Logger
}

// Plug connects a network namespace to the host like that of a Pod, and returns its address. A key must never be
// reused.
type Plug func(ctx context.Context, key, netns string) (netip.Addr, error)

// Ping pings every host once and returns, after wait, those that answered. Calls do not overlap.
type Ping func(ctx context.Context, hosts []netip.Addr, wait time.Duration) (answered map[netip.Addr]bool, err error)

// Watch checks regularly what the host's firewall lets through. Its methods are safe for concurrent use.
type Watch struct {
	config Config
	moved  chan struct{} // capacity 1: ranges has changed

	mu     sync.Mutex
	ranges ranges // guarded by mu
	peers  []peer // guarded by mu
	here   error  // what this host's firewall blocks; guarded by mu
	beyond error  // which nodes' Pods cannot be reached; guarded by mu
}

// ranges holds the ranges of this node's and of all nodes' Pods.
type ranges struct{ node, cluster netip.Prefix }

// gateway returns the address of the node's nameserver.
func (r ranges) gateway() netip.Addr { return gatewayOf(r.node) }

func gatewayOf(pods netip.Prefix) netip.Addr { return pods.Masked().Addr().Next() }

// New returns a Watch that does nothing before Run and Apply.
func New(config Config) *Watch { return &Watch{config: config, moved: make(chan struct{}, 1)} }

// Apply updates the addresses to try; see routing.Router. It does not block, and returns the problem that Run last
// found.
func (w *Watch) Apply(_ context.Context, n *link.Network, changed link.NetworkChange) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if changed.Whole || changed.Peers || slices.Contains(changed.Services, nameService) {
		if err := w.record(n); err != nil {
			return err
		}
	}
	if w.here != nil && w.beyond != nil {
		return fmt.Errorf("%w; %w", w.here, w.beyond)
	}
	return cmp.Or(w.here, w.beyond)
}

// nameService is the Service whose endpoints are the nameservers of all Ready nodes.
var nameService = types.NamespacedName{Namespace: object.NameServiceNamespace, Name: object.NameService}

// readyGateways returns the gateway addresses of all Ready nodes. The others may be down or have left the cluster.
func readyGateways(n *link.Network) map[string]bool {
	ready := map[string]bool{}
	for _, slice := range n.EndpointSlicesOf(nameService) {
		for _, e := range slice.Endpoints {
			if ptr.Deref(e.Conditions.Ready, true) && len(e.Addresses) > 0 {
				ready[e.Addresses[0]] = true
			}
		}
	}
	return ready
}

// record stores the Pod ranges and the peers to probe. The caller holds mu.
func (w *Watch) record(n *link.Network) error {
	var r ranges
	w.peers = nil
	ready := readyGateways(n)
	for _, p := range n.Peers {
		pods, err := netip.ParsePrefix(p.PodCIDR)
		if err != nil {
			continue // the node has no range yet
		}
		address, err := netip.ParseAddr(p.Address)
		switch {
		case p.Name == w.config.Node:
			r.node = pods
		case err == nil && ready[gatewayOf(pods).String()]:
			w.peers = append(w.peers, peer{p.Name, address, gatewayOf(pods)})
		}
	}
	var err error
	if r.cluster, err = netip.ParsePrefix(n.Ranges.Pods); err != nil {
		return fmt.Errorf("range of Pods: %w", err)
	}
	if r != w.ranges {
		w.ranges = r
		select {
		case w.moved <- struct{}{}:
		default:
		}
	}
	return nil
}

// Run checks the firewalls until ctx ends.
func (w *Watch) Run(ctx context.Context) error {
	t := trial{Watch: w}
	defer t.renew()
	for next := tryEvery; ; next = t.round(ctx) {
		select {
		case <-ctx.Done():
			return nil
		case <-w.moved:
			t.renew()
		case <-time.After(next):
		}
	}
}

// trial is the state of Run.
type trial struct {
	*Watch
	links    *pair // nil until they are needed
	failures int   // failed probes in a row
	reach    reach
}

// renew makes the next try use new links.
func (t *trial) renew() {
	t.links.close()
	t.links = nil
}

// round probes once, and returns how long to wait before the next round.
func (t *trial) round(ctx context.Context) time.Duration {
	t.mu.Lock()
	at := t.ranges
	peers := t.peers
	t.mu.Unlock()
	if !at.node.IsValid() {
		return tryEvery
	}
	t.askOthers(ctx, peers)
	found, err := t.try(ctx, at)
	if err != nil {
		t.config.Log.Debug("cannot test the host's firewall", "err", err)
		return tryAgain
	}
	if found == (blocked{}) {
		t.failures = 0
		t.note(&t.here, nil)
		return tryEvery
	}
	t.renew() // the links themselves may be broken
	if t.failures++; t.failures < sureAfter {
		return tryAgain
	}
	t.note(&t.here, explain(ctx, found, at.cluster))
	return tryEvery
}

func (t *trial) try(ctx context.Context, at ranges) (found blocked, err error) {
	if t.links == nil {
		if t.links, err = newPair(ctx, t.config.Plug); err != nil {
			return blocked{}, err
		}
	}
	return t.links.try(at.gateway())
}

// askOthers finds out whether Pods of other nodes can be reached.
func (t *trial) askOthers(ctx context.Context, peers []peer) {
	if t.config.Ping == nil || len(peers) == 0 {
		t.note(&t.beyond, nil)
		return
	}
	if err := t.reach.round(ctx, peers, t.config.Ping); err != nil {
		t.config.Log.Debug("cannot test the routes to other nodes' Pods", "err", err)
		return
	}
	t.note(&t.beyond, explainLost(ctx, t.reach.lost()))
}

// note stores one of the two problems that Apply reports.
func (w *Watch) note(problem *error, found error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	*problem = found
}
