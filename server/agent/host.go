package agent

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mainstay-cluster/mainstay/ingress"
	"github.com/mainstay-cluster/mainstay/node/announce"
	"github.com/mainstay-cluster/mainstay/node/dns"
	"github.com/mainstay-cluster/mainstay/node/docker"
	"github.com/mainstay-cluster/mainstay/node/firewall"
	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/loopback"
	"github.com/mainstay-cluster/mainstay/node/ping"
	"github.com/mainstay-cluster/mainstay/node/podnet"
	"github.com/mainstay-cluster/mainstay/node/policy"
	"github.com/mainstay-cluster/mainstay/node/proxy"
	"github.com/mainstay-cluster/mainstay/node/router/feed"
	"github.com/mainstay-cluster/mainstay/node/routing"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/sockets"
)

// Host holds the facilities that a node needs from its machine. Only Runtime and Close are required.
type Host struct {
	Runtime runtime.Runtime
	Routers []routing.Router
	Ping    routing.Ping
	Beside  []func(context.Context) error // background tasks that run as long as the agent does
	// Secrets receives the Secrets that the HTTP router needs; see node.Config.
	Secrets func(changed map[ingress.Secret]map[string][]byte)
	Metrics prometheus.Gatherer // metrics of the background tasks; may be nil
	Close   func()
	// PortUsers is as in node.Config.
	PortUsers func(at netip.Addr, ports map[string]bool) (map[string]string, error)
	Networks  func() []string // as in node.Config
}

// OpenHost opens the runtime and the network for a cluster's Pods on a machine. State that must survive a restart is
// kept in dir.
type OpenHost func(cluster, dir string) (Host, error)

// thisHost opens this machine's Docker Engine and network.
func (n *Node) thisHost(cluster, dir string) (Host, error) {
	unlock, err := lockCluster(cluster, n.Identity.Pin())
	if err != nil {
		return Host{}, err
	}
	if _, err := os.Stat(n.RegistryConfig); n.RegistryConfig != "" && err != nil {
		n.Log.Warn("--registry-config cannot be read; it is looked for again at each pull", "err", err)
	}
	rt, err := docker.New(docker.Config{
		Cluster:        cluster,
		Host:           n.DockerHost,
		DataDir:        dir,
		NodeIP:         n.NodeIP,
		Log:            n.Log,
		RegistryConfig: n.RegistryConfig,
	})
	if err != nil {
		unlock()
		return Host{}, fmt.Errorf("reach the Docker Engine: %w", err)
	}
	host := n.network(cluster, rt)
	ask, closePing := n.pinger()
	host.Ping = ask
	host.Runtime = rt
	host.PortUsers = sockets.Users
	host.Networks = announce.Networks
	host.Close = func() { closePing(); rt.Close(); unlock() }
	return host, nil
}

// network returns a Host with the networking for rt's Pods: the routers and their background tasks.
func (n *Node) network(cluster string, rt *docker.Runtime) Host {
	barriers := firewall.New(firewall.Config{
		Node: n.Name,
		Plug: rt.Plug,
		Ping: pingOnce,
		Log:  n.Log,
	})
	names := dns.New(dns.Config{Node: n.Name, Metrics: n.Registry, Log: n.Log})
	policies := policy.New(policy.Config{Cluster: cluster, Node: n.Name, Log: n.Log})
	balancers := announce.New(announce.Config{Cluster: cluster, Node: n.Name, Log: n.Log})
	local := loopback.New()
	services := func(r ranges) applyFunc {
		return proxy.New(proxy.Config{
			Cluster:  cluster,
			Node:     n.Name,
			Pods:     r.pods,
			Services: r.services,
			Bridge:   rt.PodInterface(),
			Log:      n.Log,
		}).Apply
	}
	web := feed.New(feed.Config{
		Node:      n.Name,
		Dir:       rt.RouterDir(),
		Processes: rt,
		Log:       n.Log,
	})
	return Host{
		Routers: []routing.Router{
			{Name: "pods", Apply: podRouter(rt)},
			{Name: "services", Apply: madeFor(rangesOf, services)},
			{Name: "policies", Apply: policies.Apply},
			{Name: "names", Apply: names.Apply},
			{Name: "names of others", Apply: dns.NewStandby(cluster, n.Name, n.Log).Apply},
			{Name: "firewall", Apply: barriers.Apply},
			{Name: "addresses", Apply: balancers.Apply},
			{Name: "loopback", Apply: local.Apply},
			{Name: "http", Apply: web.Apply},
		},
		Beside:  []func(context.Context) error{names.Run, barriers.Run, balancers.Run, local.Run, web.Run},
		Secrets: web.Secrets,
		Metrics: web,
	}
}

// pinger returns the function that pings other nodes; nil if this process may not send pings.
func (n *Node) pinger() (ask routing.Ping, end func()) {
	pinger, err := ping.Open()
	if err != nil {
		n.Log.Warn("cannot ping other nodes: "+
			"Services keep routing to dead nodes until a server reports them", "err", err)
		return nil, func() {}
	}
	return pinger.Round, func() { _ = pinger.Close() }
}

// pingOnce opens a pinger for a single round.
func pingOnce(ctx context.Context, hosts []netip.Addr, wait time.Duration) (map[netip.Addr]bool, error) {
	pinger, err := ping.Open()
	if err != nil {
		return nil, err
	}
	defer pinger.Close()
	return pinger.Round(ctx, hosts, wait)
}

// podRouter returns the router that sets the routes to other nodes' Pods. The runtime checks them from time to time.
func podRouter(rt *docker.Runtime) applyFunc {
	return func(ctx context.Context, n *link.Network, changed link.NetworkChange) error {
		if !changed.Whole && !changed.Peers {
			return nil
		}
		var peers []podnet.Peer
		for _, p := range n.Peers {
			pods, err := netip.ParsePrefix(p.PodCIDR)
			if err != nil {
				return fmt.Errorf("pod range of node %s: %w", p.Name, err)
			}
			address, err := netip.ParseAddr(p.Address)
			if err != nil {
				return fmt.Errorf("address of node %s: %w", p.Name, err)
			}
			peers = append(peers, podnet.Peer{Name: p.Name, Pods: pods, Address: address})
		}
		return rt.SetPeers(ctx, peers)
	}
}

// applyFunc is the type of routing.Router's Apply.
type applyFunc func(ctx context.Context, n *link.Network, changed link.NetworkChange) error

// madeFor returns a router whose configuration comes from the network state. settingOf extracts the configuration.
// construct builds the real router from it, and is called again whenever it changes. Nothing is routed while the
// configuration is the zero value.
func madeFor[K comparable](settingOf func(n *link.Network) (K, error), construct func(K) applyFunc) applyFunc {
	var current K
	var apply applyFunc
	return func(ctx context.Context, n *link.Network, changed link.NetworkChange) error {
		setting, err := settingOf(n)
		if err != nil || setting == *new(K) {
			return err
		}
		if apply == nil || setting != current {
			current = setting
			apply = construct(setting)
			changed.Whole = true
		}
		return apply(ctx, n, changed)
	}
}

// ranges are the addresses of the cluster's Pods and Services.
type ranges struct{ pods, services netip.Prefix }

func rangesOf(n *link.Network) (r ranges, err error) {
	if r.pods, err = netip.ParsePrefix(n.Ranges.Pods); err != nil {
		return r, fmt.Errorf("pod range of the cluster: %w", err)
	}
	if r.services, err = netip.ParsePrefix(n.Ranges.Services); err != nil {
		return r, fmt.Errorf("service range of the cluster: %w", err)
	}
	return r, nil
}
