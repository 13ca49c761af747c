// Package podnet gives Pods addresses that every node and Pod of the cluster reaches. It connects each sandbox's
// network namespace by a link, routes between Pods and to other nodes' Pods, masquerades traffic that leaves the
// cluster, and forwards host ports.
//
// All state is in the kernel: a restarted agent reads from the links which sandboxes are connected, and an address is
// free once the kernel has removed its link. The package touches only its own links, routes and nftables table, and
// labelled rules in the chain that Docker reserves for its users. It knows nothing of Services and policies. DESIGN.md
// gives the reasons. Start at Network.Plug and Network.SetPeers.
package podnet

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	corev1 "k8s.io/api/core/v1"
)

// Config configures a Network.
type Config struct {
	Cluster string // the cluster's id; names on the host follow from it, so that two clusters can share a host
	// Pods is the range of this node's Pods. Its first address is the gateway's. If zero, nothing can be plugged.
	Pods netip.Prefix
	// Local is the range of all nodes' Pods, which is reached without masquerading. If zero, Pods is used.
	Local netip.Prefix
}

// Sandbox is a network namespace to connect.
type Sandbox struct {
	Key       string     // never reused, even after removal; no spaces, at most 64 bytes
	NetNS     string     // path of the namespace
	HostPorts []HostPort // ports of the host that are forwarded to it
}

// HostPort forwards a port of the host to the Pod.
type HostPort struct {
	HostIP   netip.Addr // zero for all of the host's addresses
	HostPort uint16
	Port     uint16
	Protocol corev1.Protocol // TCP or UDP
}

// Network is one cluster's network on this host. All methods are safe for concurrent use.
type Network struct {
	names  names
	config Config
	handle *netlink.Handle // bound to the network namespace that Open was called in
	rules  *rules

	mu   sync.Mutex // guards pool, and is held while the gateway is made
	pool *pool      // nil until the first Plug

	peersMu sync.Mutex // guards the rest, and is held while routes to other nodes are changed
	known   bool       // SetPeers was called; before that, routes of an earlier agent stay as they are
	peers   []Peer
}

// netlinkTimeout is ample for the kernel, yet short enough for a waiting Pod.
const netlinkTimeout = 5 * time.Second

// Open returns the network of a cluster in the network namespace of the calling process. It changes nothing before the
// first Plug or Sync. Close it after use.
func Open(config Config) (*Network, error) {
	if !config.Local.IsValid() {
		config.Local = config.Pods
	}
	handle, err := netlink.NewHandle()
	if err != nil {
		return nil, fmt.Errorf("open netlink: %w", err)
	}
	if err := handle.SetSocketTimeout(netlinkTimeout); err != nil {
		handle.Close()
		return nil, fmt.Errorf("set up netlink: %w", err)
	}
	names := namesOf(config.Cluster)
	n := &Network{names: names, config: config, handle: handle}
	n.rules = newRules(names, config, handle, n.held)
	return n, nil
}

// Close releases the resources of this process. Sandboxes stay connected.
func (n *Network) Close() { n.handle.Close() }

// Name returns the name of the nftables table, which is also that of the device with the gateway's address.
func (n *Network) Name() string { return n.names.gateway }

// Plug connects a sandbox, forwards its host ports and returns its address. A sandbox that is connected already keeps
// its address. After an error it is not connected at all. The error is an *OverlapError if the host uses addresses of
// the node's range for something else.
func (n *Network) Plug(ctx context.Context, s Sandbox) (netip.Addr, error) {
	address, plugged, err := n.plugged(s.Key)
	if err == nil && !plugged {
		address, err = n.plug(ctx, s)
	} else if err == nil {
		err = n.expose(ctx, address, s.HostPorts)
	}
	if err != nil {
		return netip.Addr{}, fmt.Errorf("plug %s into the network: %w", s.Key, err)
	}
	return address, nil
}

// plug gives the sandbox an address. It makes the link last: a complete link means that everything else is done.
func (n *Network) plug(ctx context.Context, s Sandbox) (netip.Addr, error) {
	address, err := n.reserve(ctx)
	if err != nil {
		return netip.Addr{}, err
	}
	if err = n.expose(ctx, address, s.HostPorts); err == nil {
		if err = n.connect(s, address); err == nil {
			return address, nil
		}
	}
	n.release(address)
	return netip.Addr{}, errors.Join(err, n.rules.tidy(ctx))
}

// plugged returns the address of a connected sandbox. It removes the remains of an interrupted Plug.
func (n *Network) plugged(key string) (netip.Addr, bool, error) {
	old, err := n.handle.LinkByName(n.names.port(key))
	if err != nil {
		return netip.Addr{}, false, nil
	}
	if _, address, complete := n.parseAlias(old.Attrs().Alias); complete {
		return address, true, nil
	}
	if err := n.handle.LinkDel(old); err != nil {
		return netip.Addr{}, false, fmt.Errorf("remove what is left of an earlier try: %w", err)
	}
	return netip.Addr{}, false, nil
}

// expose forwards host ports to an address.
func (n *Network) expose(ctx context.Context, address netip.Addr, ports []HostPort) error {
	if len(ports) == 0 {
		return nil
	}
	return n.rules.add(ctx, address, ports)
}

// reserve makes the gateway if there is none, and picks a free address.
func (n *Network) reserve(ctx context.Context) (netip.Addr, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.ensureGateway(); err != nil {
		return netip.Addr{}, err
	}
	if n.pool == nil {
		n.pool = newPool(n.config.Pods)
		if err := n.refill(ctx); err != nil {
			n.pool = nil // it does not know the addresses in use
			return netip.Addr{}, err
		}
	}
	address, ok := n.pool.take()
	if ok {
		return address, nil
	}
	if err := n.refill(ctx); err != nil {
		return netip.Addr{}, err
	}
	if address, ok = n.pool.take(); !ok {
		return netip.Addr{}, fmt.Errorf("no free address in %s", n.config.Pods)
	}
	return address, nil
}

// refill frees the addresses of links that are gone. An address stays taken while host ports are forwarded to it,
// because its next holder would inherit them.
func (n *Network) refill(ctx context.Context) error {
	used, err := n.Addresses()
	if err != nil {
		return err
	}
	targets, err := n.rules.targets(ctx)
	if err != nil {
		return err
	}
	for _, address := range targets {
		used[address.String()] = address
	}
	n.pool.reset(used)
	return nil
}

func (n *Network) release(address netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.pool != nil {
		n.pool.put(address)
	}
}

// Unplug disconnects a sandbox and frees its address and host ports. It is no error if it is not connected.
func (n *Network) Unplug(ctx context.Context, key string) error {
	var address netip.Addr
	link, err := n.handle.LinkByName(n.names.port(key))
	if err == nil {
		_, address, _ = n.parseAlias(link.Attrs().Alias)
		err = n.handle.LinkDel(link)
	}
	if err != nil && !gone(err) {
		return fmt.Errorf("unplug %s: %w", key, err)
	}
	// This is necessary even without a link: when the sandbox's process exits, the kernel removes the link but not the
	// host ports.
	if err := n.rules.tidy(ctx); err != nil {
		return fmt.Errorf("free the host ports of %s: %w", key, err)
	}
	n.release(address)
	return nil
}

// held returns the addresses that sandboxes have or are about to get.
func (n *Network) held() (map[netip.Addr]bool, error) {
	n.mu.Lock()
	held := n.pool.underway()
	n.mu.Unlock()
	// The links must be listed last: an address that was underway before has its link by now, or never gets one.
	addresses, err := n.Addresses()
	for _, address := range addresses {
		held[address] = true
	}
	return held, err
}

// Addresses returns the address of every connected sandbox, by its key.
func (n *Network) Addresses() (map[string]netip.Addr, error) {
	links, err := n.links()
	if err != nil {
		return nil, err
	}
	addresses := map[string]netip.Addr{}
	for _, link := range links {
		if key, address, ok := n.parseAlias(link.Attrs().Alias); ok {
			addresses[key] = address
		}
	}
	return addresses, nil
}

// OutOfRange reports whether a sandbox is connected with an address outside the node's range. That happens when the
// node has been given another range.
func (n *Network) OutOfRange(key string) (bool, error) {
	addresses, err := n.Addresses()
	if err != nil {
		return false, err
	}
	address, plugged := addresses[key]
	return plugged && !n.config.Pods.Contains(address), nil
}

// Sync repairs what others have removed or changed: the gateway's address, links, routes, rules, and the host ports of
// these sandboxes. It also frees the host ports of sandboxes that are gone. If everything is in order, it changes
// nothing.
func (n *Network) Sync(ctx context.Context, sandboxes []Sandbox) error {
	if err := n.repairLinks(); err != nil {
		return err
	}
	live, err := n.Addresses()
	if err != nil {
		return err
	}
	wanted := map[netip.Addr][]HostPort{}
	for _, s := range sandboxes {
		if address, ok := live[s.Key]; ok {
			wanted[address] = s.HostPorts
		}
	}
	return errors.Join(n.rules.sync(ctx, wanted), n.repairPeers(ctx), allowForwarding(ctx, n.names))
}

// Cleanup removes every link, route and rule of the network, and so disconnects all Pods.
func (n *Network) Cleanup(ctx context.Context) error {
	errs := []error{n.removeRoutes(), n.removeLinks()}
	n.mu.Lock()
	n.pool = nil
	n.mu.Unlock()
	return errors.Join(append(errs, n.rules.destroy(ctx), forbidForwarding(ctx, n.names))...)
}
