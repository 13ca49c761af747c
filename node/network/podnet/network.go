// Package podnet gives Pods addresses that are reachable from every node and Pod of the cluster. It connects each
// sandbox's network namespace with a veth pair, routes between Pods and to other nodes' Pods, masquerades traffic that
// leaves the cluster, and forwards host ports. If the cluster asks for it, it routes traffic between nodes into the
// WireGuard device, and gives Pods IPv6 for outgoing connections.
//
// All state is in the kernel: a restarted agent reads from the links which sandboxes are connected, and an address is
// free once the kernel has removed its link. The package touches only its own links, routes and nftables tables, and
// its own chain in iptables. It reads no Service and no policy. DESIGN.md gives the reasons.
// Start at Network.Attach and Network.SetPeers.
package podnet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	corev1 "k8s.io/api/core/v1"
)

// Config configures a Network.
type Config struct {
	Cluster string // the cluster ID; names on the host are derived from it, so that clusters can share a host
	// PodCIDR is this node's Pod CIDR. Its first address is the gateway. If zero, nothing can be attached.
	PodCIDR netip.Prefix
	// ClusterCIDR covers the Pods of all nodes. Traffic to it is not masqueraded. Defaults to PodCIDR.
	ClusterCIDR netip.Prefix
	// ServiceCIDR is the range of ClusterIPs, or zero if it is unknown.
	ServiceCIDR netip.Prefix
	// Isolation is nil, except in a recovery drill.
	Isolation *Isolation
	// IPv6 lets the Networks of one cluster share their setting. It may be nil.
	IPv6 *IPv6Switch
}

// Sandbox is a network namespace to connect.
type Sandbox struct {
	Key       string     // reused only after Detach; no spaces, at most 64 bytes
	Service   string     // if set, the sandbox gets an address that an earlier one of the service has freed
	NetNS     string     // path of the namespace
	HostPorts []HostPort // ports of the host that are forwarded to the sandbox
	DockerDNS bool       // the node's DNS also responds at 127.0.0.11
	NoIPv6    bool       // the sandbox gets no IPv6, even if that is enabled
}

// HostPort forwards a port of the host to the Pod.
type HostPort struct {
	HostIP   netip.Addr // zero for all of the host's addresses
	HostPort uint16
	Port     uint16
	Protocol corev1.Protocol // TCP or UDP
}

// Compare orders ports by their number on the host, and their protocol.
func (p HostPort) Compare(other HostPort) int {
	return cmp.Or(cmp.Compare(p.HostPort, other.HostPort), cmp.Compare(p.Protocol, other.Protocol))
}

// Network is one cluster's network on this host. All methods are safe for concurrent use.
type Network struct {
	names  hostNames
	config Config
	handle *netlink.Handle // bound to the network namespace that Open was called in
	nat    *natTable

	upTimeout time.Duration  // linkUpTimeout, except in tests
	ipv6Table ipv6TableState // used only by EnableIPv6

	mu       sync.Mutex            // guards the fields below, and is held while the gateway is created
	ipam     *ipAllocator          // nil until the first Attach
	services map[netip.Addr]string // the Sandbox.Service that last had each address

	syncing       sync.Mutex // held during Sync: two at a time would both insert a missing rule
	knowsServices bool       // guarded by syncing

	peersMu    sync.Mutex // guards the fields below, and is held while routes to other nodes are changed
	peersKnown bool       // SetPeers was called; until then, routes from before a restart are left alone
	peers      []Peer
	// mayBeEncrypted is false once the rules for encryption are known to be gone.
	mayBeEncrypted bool
	encryption     struct { // as last written
		table       encryptionTable
		fingerprint string
	}
}

// netlinkTimeout is ample for the kernel, yet short enough for a waiting Pod.
const netlinkTimeout = 5 * time.Second

// Open returns the network of a cluster in the network namespace of the calling process. It changes nothing before the
// first Attach or Sync. Close it after use.
func Open(config Config) (*Network, error) {
	if !config.ClusterCIDR.IsValid() {
		config.ClusterCIDR = config.PodCIDR
	}
	if config.IPv6 == nil {
		config.IPv6 = &IPv6Switch{}
	}
	handle, err := netlink.NewHandle()
	if err != nil {
		return nil, fmt.Errorf("open netlink: %w", err)
	}
	if err := handle.SetSocketTimeout(netlinkTimeout); err != nil {
		handle.Close()
		return nil, fmt.Errorf("set up netlink: %w", err)
	}
	names := namesForCluster(config.Cluster)
	n := &Network{names: names, config: config, handle: handle, upTimeout: linkUpTimeout}
	n.services = map[netip.Addr]string{}
	n.mayBeEncrypted = true
	n.nat = &natTable{
		names:  names,
		config: config,
		handle: handle,
		owners: n.addressOwners,
	}
	return n, nil
}

// Close releases the resources of this process. Sandboxes stay connected.
func (n *Network) Close() { n.handle.Close() }

// Name returns the name of the nftables table, which is also the name of the gateway device.
func (n *Network) Name() string { return n.names.gateway }

// Attach connects a sandbox, forwards its host ports and returns its address. A sandbox that is already connected keeps
// its address. After an error the sandbox is not connected at all. The error is an *OverlapError if the host uses
// addresses of the node's Pod CIDR for something else.
func (n *Network) Attach(ctx context.Context, s Sandbox) (netip.Addr, error) {
	address, attached, err := n.attachedAddress(s.Key)
	if err == nil && !attached {
		address, err = n.attachNew(ctx, s)
	} else if err == nil {
		err = n.nat.addHostPorts(ctx, s, address)
	}
	if err != nil {
		return netip.Addr{}, fmt.Errorf("attach %s to the Pod network: %w", s.Key, err)
	}
	return address, nil
}

// attachNew gives the sandbox an address. It creates the link last: a complete link means that everything else is done.
func (n *Network) attachNew(ctx context.Context, s Sandbox) (netip.Addr, error) {
	address, err := n.allocateAddress(ctx, s.Service)
	if err != nil {
		return netip.Addr{}, err
	}
	if err = n.nat.addHostPorts(ctx, s, address); err == nil {
		if err = n.createVeth(ctx, s, address); err == nil {
			return address, nil
		}
	}
	n.releaseAddress(address)
	return netip.Addr{}, errors.Join(err, n.nat.pruneHostPorts(ctx))
}

// attachedAddress returns the address of a connected sandbox. It removes the remains of an interrupted Attach.
func (n *Network) attachedAddress(key string) (netip.Addr, bool, error) {
	old, err := n.handle.LinkByName(n.names.hostVeth(key))
	if err != nil {
		return netip.Addr{}, false, nil
	}
	if _, address, complete := n.parseAlias(old.Attrs().Alias); complete {
		return address, true, nil
	}
	if err := n.handle.LinkDel(old); err != nil {
		return netip.Addr{}, false, fmt.Errorf("delete the link of an interrupted attempt: %w", err)
	}
	return netip.Addr{}, false, nil
}

// allocateAddress creates the gateway if there is none, and picks a free address.
func (n *Network) allocateAddress(ctx context.Context, service string) (netip.Addr, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.ensureGateway(); err != nil {
		return netip.Addr{}, err
	}
	if n.ipam == nil || n.ipam.isInUseBy(service) { // the service's last sandbox may have died without a Detach
		if err := n.refreshIPAM(ctx); err != nil {
			return netip.Addr{}, err
		}
	}
	address, ok := n.ipam.allocate(service)
	if ok {
		return address, nil
	}
	if err := n.resyncIPAM(ctx); err != nil {
		return netip.Addr{}, err
	}
	if address, ok = n.ipam.allocate(service); !ok {
		return netip.Addr{}, fmt.Errorf("no free address in %s", n.config.PodCIDR)
	}
	return address, nil
}

// ErrAddressInUse means that a service still has a sandbox.
var ErrAddressInUse = errors.New("the address is still in use")

// Inherit makes the addresses that a predecessor has freed those of a service, unless that has had one of its own. Both
// are a Sandbox.Service. It fails with ErrAddressInUse until the predecessor has freed all.
func (n *Network) Inherit(ctx context.Context, service, predecessor string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	known := slices.Collect(maps.Values(n.services))
	if slices.Contains(known, service) || !slices.Contains(known, predecessor) {
		return nil
	}
	if err := n.refreshIPAM(ctx); err != nil {
		return err
	}
	if n.ipam.isInUseBy(predecessor) {
		return ErrAddressInUse
	}
	for address, owner := range n.services {
		if owner == predecessor {
			n.services[address] = service
		}
	}
	return nil
}

// refreshIPAM is like resyncIPAM, but creates the allocator if there is none. The caller holds mu.
func (n *Network) refreshIPAM(ctx context.Context) error {
	isNew := n.ipam == nil
	if isNew {
		n.ipam = newIPAllocator(n.config.PodCIDR, n.services)
	}
	err := n.resyncIPAM(ctx)
	if err != nil && isNew {
		n.ipam = nil // the allocator does not know which addresses are in use
	}
	return err
}

// resyncIPAM frees the addresses of links that are gone. An address stays allocated while host ports are forwarded to
// it, because the next Pod with that address would inherit the ports.
func (n *Network) resyncIPAM(ctx context.Context) error {
	used, err := n.Addresses()
	if err != nil {
		return err
	}
	targets, err := n.nat.hostPortTargets(ctx)
	if err != nil {
		return err
	}
	for _, address := range targets {
		used[address.String()] = address
	}
	n.ipam.reset(used)
	return nil
}

func (n *Network) releaseAddress(address netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ipam != nil {
		n.ipam.release(address)
	}
}

// Detach disconnects a sandbox and frees its address and host ports. It is not an error if the sandbox is not
// connected.
func (n *Network) Detach(ctx context.Context, key string) error {
	var address netip.Addr
	link, err := n.handle.LinkByName(n.names.hostVeth(key))
	if err == nil {
		_, address, _ = n.parseAlias(link.Attrs().Alias)
		err = n.handle.LinkDel(link)
	}
	if err != nil && !isLinkNotFound(err) {
		return fmt.Errorf("detach %s from the Pod network: %w", key, err)
	}
	// This is necessary even without a link: when the sandbox's process exits, the kernel removes the link but not the
	// host ports.
	if err := n.nat.pruneHostPorts(ctx); err != nil {
		return fmt.Errorf("free the host ports of %s: %w", key, err)
	}
	n.releaseAddress(address)
	return nil
}

// addressOwners returns the key of the sandbox that has each address in use. The key is empty while the sandbox is
// still being connected.
func (n *Network) addressOwners() (map[netip.Addr]string, error) {
	owners := map[netip.Addr]string{}
	n.mu.Lock()
	for address := range n.ipam.pending() {
		owners[address] = ""
	}
	n.mu.Unlock()
	// List the links after reading the pending set, so that an address that is attached in between appears in at least
	// one of them.
	addresses, err := n.Addresses()
	for key, address := range addresses {
		owners[address] = key
	}
	return owners, err
}

// Addresses returns the address of every connected sandbox, by its key.
func (n *Network) Addresses() (map[string]netip.Addr, error) {
	links, err := n.listLinks()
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

// OutOfRange reports whether a sandbox is connected with an address outside the node's Pod CIDR. That happens when the
// node has been given a new Pod CIDR.
func (n *Network) OutOfRange(key string) (bool, error) {
	addresses, err := n.Addresses()
	if err != nil {
		return false, err
	}
	address, attached := addresses[key]
	return attached && !n.config.PodCIDR.Contains(address), nil
}

// Sync corrects drift in the gateway's address, links, routes, rules, and the host ports of these sandboxes. It also
// frees the host ports of sandboxes that are gone. If there is no drift, it changes nothing.
func (n *Network) Sync(ctx context.Context, sandboxes []Sandbox) error {
	n.syncing.Lock()
	defer n.syncing.Unlock()
	if err := n.syncLinks(); err != nil {
		return err
	}
	err := n.nat.sync(ctx, sandboxes)
	if err == nil {
		err = n.enableForwarding()
	}
	return errors.Join(
		err,
		n.learnServices(sandboxes),
		n.resyncPeers(ctx),
		syncIPv4Rules(ctx, n.names),
	)
}

// learnServices records which addresses an earlier agent has given to services. The caller holds syncing.
func (n *Network) learnServices(sandboxes []Sandbox) error {
	if n.knowsServices {
		return nil
	}
	addresses, err := n.Addresses()
	if err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, s := range sandboxes {
		if address, ok := addresses[s.Key]; ok && s.Service != "" {
			n.services[address] = s.Service
		}
	}
	n.knowsServices = true
	return nil
}

// Cleanup removes every link, route and rule of the network, and so disconnects all Pods.
func (n *Network) Cleanup(ctx context.Context) error {
	errs := []error{n.removeRoutes(), n.removeLinks(), n.cleanUpIPv6(ctx)}
	n.mu.Lock()
	n.ipam = nil
	n.mu.Unlock()
	n.peersMu.Lock()
	errs = append(errs, n.removeEncryption(ctx))
	n.peersMu.Unlock()
	errs = append(errs, n.nat.deleteTable(ctx), removeIPv4Rules(ctx, n.names))
	return errors.Join(errs...)
}
