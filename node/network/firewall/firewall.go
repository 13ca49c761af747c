// Package firewall detects whether a firewall blocks traffic from the node's Pods to the nameserver, to each other or
// to Pods of other nodes. It sends packets from links like those of Pods, so it need not understand any firewall's
// rules. For traffic from other hosts, which it cannot send, it reads the rules of iptables, and only warns. It changes
// no rules. Start at Monitor.Run.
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

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/network/iptables"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// probeInterval is the interval between probes, and so how soon a new firewall is noticed. A probe takes a fraction
	// of a millisecond.
	probeInterval = 10 * time.Second
	// probeRetryDelay is the pause after a failed probe. A problem is reported only after failureThreshold consecutive
	// failures, since packets may get lost for other reasons.
	probeRetryDelay  = time.Second
	failureThreshold = 3
)

// Config configures a Monitor.
type Config struct {
	Node     string // this node's name
	Attach   AttachFunc
	Ping     Ping     // nil if other nodes should not be probed
	TCPProbe TCPProbe // nil if nodes that do not reply to ping should not be reported
	Log      *slog.Logger
	// CheckDocker says what is wrong with Docker's rules in the nat table. It may be nil.
	CheckDocker func(ctx context.Context, nat iptables.Table) error
}

// AttachFunc connects a network namespace to the host like that of a Pod, and returns its address. A key must never be
// reused.
type AttachFunc func(ctx context.Context, key, netns string) (netip.Addr, error)

// Ping pings every host once and returns, after wait, the hosts that replied. Calls do not overlap.
type Ping func(ctx context.Context, hosts []netip.Addr, wait time.Duration) (replied map[netip.Addr]bool, err error)

// Monitor checks regularly what the host's firewall lets through. Its methods are safe for concurrent use.
type Monitor struct {
	config       Config
	cidrsChanged wakeup.Signal // cidrs has changed

	mu       sync.Mutex
	cidrs    podCIDRs // guarded by mu
	peers    []peer   // guarded by mu
	localErr error    // what this host's firewall blocks; guarded by mu
	peerErr  error    // which nodes' Pods cannot be reached; guarded by mu

	familyErr error // which nodes have an address of the other IP family; guarded by mu

	served     servedPorts   // guarded by mu
	servedAt   time.Time     // when that was computed; guarded by mu
	hasChanged bool          // the network has changed since; guarded by mu
	pods       []runtime.Pod // guarded by mu
	dropped    []string      // what traceRules found blocked; guarded by mu
	exposed    []string      // what it found open; guarded by mu
}

// podCIDRs holds the ranges of this node's and of all nodes' Pods.
type podCIDRs struct{ node, cluster netip.Prefix }

// gateway returns the address of the node's nameserver.
func (c podCIDRs) gateway() netip.Addr { return gatewayOf(c.node) }

func gatewayOf(pods netip.Prefix) netip.Addr { return pods.Masked().Addr().Next() }

// New returns a Monitor that does nothing before Run and Apply.
func New(config Config) *Monitor {
	return &Monitor{config: config, cidrsChanged: wakeup.New()}
}

// Apply updates the addresses to probe; see routing.Subscriber. It does not block, and returns the problem that Run
// last found.
func (m *Monitor) Apply(_ context.Context, n *nodeproto.Network, changed nodeproto.NetworkChange) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if changed.Full || changed.Peers || slices.Contains(changed.Services, dnsService) {
		if err := m.updateTargets(n); err != nil {
			return err
		}
	}
	m.hasChanged = m.hasChanged || changed.Any()
	if m.hasChanged && time.Since(m.servedAt) >= probeInterval/2 { // this reads every endpoint of the cluster
		m.served, m.servedAt = servedPortsOf(n, m.config.Node), time.Now()
		m.hasChanged = false
	}
	return joinErrors(m.familyErr, joinErrors(m.localErr, m.peerErr))
}

// joinErrors joins two errors, either of which may be nil, in one line.
func joinErrors(a, b error) error {
	if a != nil && b != nil {
		return fmt.Errorf("%w; %w", a, b)
	}
	return cmp.Or(a, b)
}

// dnsService is the Service whose endpoints are the nameservers of all Ready nodes.
var dnsService = types.NamespacedName{Namespace: object.DNSServiceNamespace, Name: object.DNSService}

// readyGateways returns the gateway addresses of all Ready nodes. Nodes that are not Ready may be down or have left the
// cluster.
func readyGateways(n *nodeproto.Network) map[string]bool {
	ready := map[string]bool{}
	for _, slice := range n.EndpointSlicesOf(dnsService) {
		for _, e := range slice.Endpoints {
			if ptr.Deref(e.Conditions.Ready, true) && len(e.Addresses) > 0 {
				ready[e.Addresses[0]] = true
			}
		}
	}
	return ready
}

// updateTargets stores the Pod ranges and the peers to probe. The caller holds mu.
func (m *Monitor) updateTargets(n *nodeproto.Network) error {
	var cidrs podCIDRs
	m.peers = nil
	ready := readyGateways(n)
	if n.IsEncrypted() {
		clear(ready) // the tunnels report which nodes they do not reach
	}
	for _, p := range n.Peers {
		pods, err := netip.ParsePrefix(p.PodCIDR)
		if err != nil {
			continue // the node has no Pod CIDR yet
		}
		address, err := netip.ParseAddr(p.Address)
		switch {
		case p.Name == m.config.Node:
			cidrs.node = pods
		case err == nil && ready[gatewayOf(pods).String()]:
			m.peers = append(m.peers, peer{p.Name, address, gatewayOf(pods)})
		}
	}
	m.peers, m.familyErr = splitByFamily(n, m.config.Node, m.peers)
	var err error
	if cidrs.cluster, err = netip.ParsePrefix(n.Ranges.Pods); err != nil {
		return fmt.Errorf("cluster Pod CIDR: %w", err)
	}
	if cidrs != m.cidrs {
		m.cidrs = cidrs
		m.cidrsChanged.Send()
	}
	return nil
}

// Run checks the firewalls until ctx is done.
func (m *Monitor) Run(ctx context.Context) error {
	p := prober{Monitor: m}
	defer p.closeLinks()
	for next := probeInterval; ; next = p.probeOnce(ctx) {
		select {
		case <-ctx.Done():
			return nil
		case <-m.cidrsChanged:
			p.closeLinks()
		case <-time.After(next):
		}
	}
}

// prober is the state of Run.
type prober struct {
	*Monitor
	links       *probePair // nil until a probe needs the links
	failures    int        // failed probes in a row
	peerPings   peerPings
	unreachable unreachableCounts
	rules       iptables.Cache
}

// closeLinks makes the next probe use new links.
func (p *prober) closeLinks() {
	p.links.close()
	p.links = nil
}

// probeOnce probes once, and returns how long to wait before the next round.
func (p *prober) probeOnce(ctx context.Context) time.Duration {
	p.mu.Lock()
	cidrs := p.cidrs
	peers := p.peers
	p.mu.Unlock()
	if !cidrs.node.IsValid() {
		return probeInterval
	}
	p.probePeers(ctx, peers)
	blocked, err := p.probeLocal(ctx, cidrs)
	if err != nil {
		p.config.Log.Debug("cannot probe the host's firewall", "err", err)
		return probeRetryDelay
	}
	p.traceRules(ctx, cidrs.cluster)
	if blocked == (blockedTraffic{}) {
		p.failures = 0
		p.setProblem(&p.localErr, nil)
		return probeInterval
	}
	p.closeLinks() // the links themselves may be broken
	p.failures++
	if p.failures < failureThreshold {
		return probeRetryDelay
	}
	p.setProblem(&p.localErr, diagnoseLocal(ctx, blocked, cidrs.cluster))
	return probeInterval
}

func (p *prober) probeLocal(ctx context.Context, cidrs podCIDRs) (blocked blockedTraffic, err error) {
	if p.links == nil {
		if p.links, err = newProbePair(ctx, p.config.Attach); err != nil {
			return blockedTraffic{}, err
		}
	}
	return p.links.probe(cidrs.gateway())
}

// probePeers checks whether Pods of other nodes can be reached.
func (p *prober) probePeers(ctx context.Context, peers []peer) {
	if p.config.Ping == nil || len(peers) == 0 {
		p.unreachable = nil
		p.setProblem(&p.peerErr, nil)
		return
	}
	if err := p.peerPings.pingRound(ctx, peers, p.config.Ping); err != nil {
		p.config.Log.Debug("cannot probe the routes to other nodes' Pods", "err", err)
		return
	}
	problem := diagnosePeers(ctx, p.peerPings.blockedPeers())
	if p.config.TCPProbe != nil {
		problem = joinErrors(p.unreachable.probeTCP(ctx, p.peerPings.noReply, p.config.TCPProbe), problem)
	}
	p.setProblem(&p.peerErr, problem)
}

// setProblem stores one of the two problems that Apply reports.
func (m *Monitor) setProblem(field *error, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	*field = err
}
