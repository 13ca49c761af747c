package docker

import (
	"context"
	"maps"
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/network/podnet"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// podNetwork holds the network of the node's Pods. The network is replaced when the node gets another address range.
type podNetwork struct {
	cluster    string
	isolation  *podnet.Isolation
	ipv6       *podnet.IPv6Switch
	dockerPool func() netip.Prefix
	serviceNames
	// listed is the last result of Pods. It is nil if a sandbox or the network has been set up since.
	listed   atomic.Pointer[[]runtime.Pod]
	observer func([]runtime.Pod) // see ObservePods; may be nil

	mu           sync.Mutex      // guards the fields below
	podnet       *podnet.Network // cannot connect Pods before Configure
	settings     runtime.Network // last argument of Configure
	isConfigured bool
	peers        []podnet.Peer // last argument of SetPeers
	hasPeers     bool          // SetPeers was called
}

// newPodNetwork returns a network that cannot connect Pods yet.
func newPodNetwork(config Config, engine *engine.Client) (pn *podNetwork, err error) {
	pn = &podNetwork{cluster: config.Cluster, isolation: config.Isolation, ipv6: &podnet.IPv6Switch{}}
	pn.dockerPool = engine.AddressPool
	pn.podnet, err = podnet.Open(podnet.Config{Cluster: pn.cluster, Isolation: pn.isolation, IPv6: pn.ipv6})
	return pn, err
}

// SetPeers makes the Pods of exactly these nodes reachable from here; the list includes this node. If Configure has not
// been called yet, the peers take effect when it is. See podnet.Network.SetPeers for the errors.
func (pn *podNetwork) SetPeers(ctx context.Context, peers []podnet.Peer) error {
	pn.mu.Lock()
	pn.peers = peers
	pn.hasPeers = true
	pn.mu.Unlock()
	return pn.ConnectPeers(ctx)
}

// ObservePods makes Pods pass each result to observe, which must not block or modify it. It must be called before Pods.
func (pn *podNetwork) ObservePods(observe func([]runtime.Pod)) { pn.observer = observe }

// Plug connects a network namespace that belongs to no Pod to the Pod network, and returns the namespace's address. See
// podnet.Sandbox for the key. The connection ends with the namespace.
func (pn *podNetwork) Plug(ctx context.Context, key, netns string) (netip.Addr, error) {
	network, err := pn.configured()
	if err != nil {
		return netip.Addr{}, err
	}
	return network.Attach(ctx, podnet.Sandbox{Key: key, NetNS: netns})
}

// ClaimAddress calls podnet.Network.Claim.
func (pn *podNetwork) ClaimAddress(address netip.Addr, service string) {
	pn.current().Claim(address, service)
}

// PodInterface returns the name of the network interface through which this node reaches its own Pods.
func (pn *podNetwork) PodInterface() string { return pn.current().Name() }

// ConnectPeers passes the peers to the network, once both Configure and SetPeers have been called.
func (pn *podNetwork) ConnectPeers(ctx context.Context) error {
	pn.mu.Lock()
	network := pn.podnet
	peers := pn.peers
	ready := pn.isConfigured && pn.hasPeers
	pn.mu.Unlock()
	if !ready {
		return nil
	}
	return network.SetPeers(ctx, peers)
}

// openNetwork switches to another network, unless it is already in use.
func (pn *podNetwork) openNetwork(network runtime.Network) error {
	pn.mu.Lock()
	defer pn.mu.Unlock()
	if pn.isConfigured && pn.settings == network {
		return nil
	}
	opened, err := podnet.Open(podnet.Config{
		Cluster:     pn.cluster,
		PodCIDR:     network.PodCIDR,
		ClusterCIDR: network.ClusterCIDR,
		ServiceCIDR: network.ServiceCIDR,
		Isolation:   pn.isolation,
		IPv6:        pn.ipv6,
		DockerPool:  pn.dockerPool,
	})
	if err != nil {
		return err
	}
	// The old network stays open for calls that are using it. It holds one socket.
	pn.podnet = opened
	pn.settings = network
	pn.isConfigured = true
	return nil
}

// current returns the network, which may not be able to connect Pods yet.
func (pn *podNetwork) current() *podnet.Network {
	pn.mu.Lock()
	defer pn.mu.Unlock()
	return pn.podnet
}

// configured returns the network, or runtime.ErrNotConfigured if it cannot connect Pods yet.
func (pn *podNetwork) configured() (*podnet.Network, error) {
	pn.mu.Lock()
	defer pn.mu.Unlock()
	if !pn.isConfigured {
		return nil, runtime.ErrNotConfigured
	}
	return pn.podnet, nil
}

// nameservers returns the addresses where the cluster's names are resolved: first this node's own address in its Pod
// range, then the cluster's DNS address, if there is one, as a fallback.
func (pn *podNetwork) nameservers() ([]netip.Addr, error) {
	pn.mu.Lock()
	defer pn.mu.Unlock()
	if !pn.isConfigured {
		return nil, runtime.ErrNotConfigured
	}
	servers := []netip.Addr{pn.settings.PodCIDR.Masked().Addr().Next()}
	if pn.settings.DNS.IsValid() {
		servers = append(servers, pn.settings.DNS)
	}
	return servers, nil
}

// hostNetworkIP returns the address of Pods on the host's network. Services need an IPv4 address, so on a node with an
// IPv6 address that is the node's own address in its Pod range.
func (pn *podNetwork) hostNetworkIP(nodeIP netip.Addr) netip.Addr {
	pn.mu.Lock()
	defer pn.mu.Unlock()
	if nodeIP.Is6() && pn.isConfigured {
		return pn.settings.PodCIDR.Masked().Addr().Next()
	}
	return nodeIP
}

// sandboxAddresses returns the addresses of the sandboxes that are connected to the network, by container ID. Addresses
// from the node's former Pod ranges are skipped.
func (pn *podNetwork) sandboxAddresses() (map[string]netip.Addr, error) {
	pn.mu.Lock()
	network := pn.podnet
	podCIDR := pn.settings.PodCIDR
	ready := pn.isConfigured
	pn.mu.Unlock()
	addresses, err := network.Addresses()
	maps.DeleteFunc(addresses, func(_ string, address netip.Addr) bool { return ready && !podCIDR.Contains(address) })
	return addresses, err
}
