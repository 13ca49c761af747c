package daemon

import (
	"context"
	"net"
	"net/netip"
	"path/filepath"
	"slices"

	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/hostnet"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/docker"
	"github.com/mainstay-cluster/mainstay/node/network/podnet"
	"github.com/mainstay-cluster/mainstay/node/network/routing"
	"github.com/mainstay-cluster/mainstay/node/network/wireguard"
)

// wireGuardDir returns the directory for wireguard.Config. dir is as for OpenHost.
func wireGuardDir(dir string) string {
	absolute, _ := filepath.Abs(dir) // docker.New has done this before
	return filepath.Join(absolute, wireguard.Dir)
}

// addEncryption adds the node's WireGuard tunnels.
func (n *Node) addEncryption(host *Host, cluster, dir string, rt *docker.Runtime) {
	tunnels := wireguard.New(wireguard.Config{
		Node:            n.Name,
		NodeIP:          n.NodeIP,
		Device:          podnet.WireGuardDevice(cluster),
		Dir:             wireGuardDir(dir),
		PublicAddresses: n.publicAddresses,
		Route:           rt.ConnectPeers,
		Log:             n.Log,
	})
	host.Encryption = tunnels
	host.Subscribers = append(host.Subscribers, routing.Subscriber{Name: "WireGuard", Apply: tunnels.Apply})
	host.Tasks = append(host.Tasks, tunnels.Run)
}

// publicAddresses returns the addresses by which servers see this host.
func (n *Node) publicAddresses(ctx context.Context) ([]netip.Addr, error) {
	seen, err := n.client.Address(ctx)
	if err != nil {
		return nil, err
	}
	addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip", seen.Host)
	for i := range addresses {
		addresses[i] = addresses[i].Unmap()
	}
	slices.SortFunc(addresses, netip.Addr.Compare)
	return addresses, err
}

// encryptPeers adds what the Pod network needs to send all traffic through WireGuard.
func encryptPeers(peers []podnet.Peer, n *nodeproto.Network) {
	routable := wireguard.NodeAddresses(n)
	endpoints := hostNetworkEndpoints(n)
	for i := range peers {
		p := &peers[i]
		p.Encrypted = true
		p.SharesAddress = !routable[p.Name].IsValid()
		p.Endpoints = endpoints[p.Name]
		if status := n.Peers[p.Name].WireGuard; status != nil {
			p.BehindNAT = status.BehindNAT
		}
	}
}

// hostNetworkEndpoints returns the ports at which Services reach Pods on the hosts' networks, by node.
func hostNetworkEndpoints(n *nodeproto.Network) map[string][]podnet.HostPort {
	ports := map[string][]podnet.HostPort{}
	for _, byName := range n.Slices {
		for _, slice := range byName {
			// A declared endpoint may be the Git host, which servers must reach even if a tunnel is broken.
			if slice.Labels[nodeproto.DeclaredSliceLabel] == "" {
				addHostNetworkEndpoints(ports, slice, n.Peers)
			}
		}
	}
	for node, list := range ports {
		slices.SortFunc(list, podnet.HostPort.Compare)
		ports[node] = slices.Compact(list)
	}
	return ports
}

func addHostNetworkEndpoints(
	ports map[string][]podnet.HostPort, slice *discoveryv1.EndpointSlice, peers map[string]nodeproto.Peer,
) {
	for _, e := range slice.Endpoints {
		node := ptr.Deref(e.NodeName, "")
		if e.TargetRef == nil || !slices.Contains(e.Addresses, peers[node].Address) {
			continue
		}
		for _, p := range slice.Ports {
			port := podnet.HostPort{HostPort: uint16(ptr.Deref(p.Port, 0)), Protocol: ptr.Deref(p.Protocol, "")}
			ports[node] = append(ports[node], port)
		}
	}
}

// gatewaySubscriber returns the subscriber that opens the agent's port in the tunnels too, at the first address of the
// node's Pod range. The node's own address may be private, or ambiguous. serve must not block.
func (n *Node) gatewaySubscriber(port uint16, serve func(net.Listener)) routing.Subscriber {
	opened := map[netip.Addr]bool{}
	apply := func(ctx context.Context, network *nodeproto.Network, _ nodeproto.NetworkChange) error {
		if !network.Settings.IsEncrypted() || n.Listen.IsLoopback() {
			return nil
		}
		pods, err := netip.ParsePrefix(network.Peers[n.Name].PodCIDR)
		gateway := pods.Addr().Next()
		if err != nil || opened[gateway] {
			return nil
		}
		config := net.ListenConfig{Control: hostnet.FreeBind}
		listener, err := config.Listen(ctx, "tcp4", netip.AddrPortFrom(gateway, port).String())
		if err != nil {
			return err
		}
		opened[gateway] = true
		serve(listener)
		return nil
	}
	return routing.Subscriber{Name: "agent's port", Apply: apply}
}
