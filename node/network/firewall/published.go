package firewall

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/hostport"
	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/node/network/iptables"
	"github.com/mainstay-cluster/mainstay/node/network/servicenat"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// publishedPort is a port of the node that is forwarded to a Pod.
type publishedPort struct {
	port
	hostIP netip.Addr // zero or unspecified for all addresses
	target netip.AddrPort
}

func portOf(number int, protocol corev1.Protocol) port {
	return port{number, strings.ToLower(string(cmp.Or(protocol, corev1.ProtocolTCP)))}
}

// SetPods records the Pods of this node, for their host ports. The caller must not modify them afterwards.
func (m *Monitor) SetPods(pods []runtime.Pod) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.pods = pods
}

func hostPortsOf(pods []runtime.Pod) (ports []publishedPort) {
	for _, pod := range pods {
		if !pod.Sandbox.Running || !pod.Sandbox.IP.IsValid() || pod.Pod.Spec.HostNetwork {
			continue
		}
		for c := range podspec.Containers(&pod.Pod.Spec) {
			for _, p := range c.Ports {
				if hostport.AcceptsIPv4(pod.Pod, p) {
					hostIP, _ := netip.ParseAddr(p.HostIP)
					target := netip.AddrPortFrom(pod.Sandbox.IP, uint16(p.ContainerPort))
					ports = append(ports, publishedPort{portOf(int(p.HostPort), p.Protocol), hostIP, target})
				}
			}
		}
	}
	return ports
}

// servicePortsOf returns the ports that Services offer to every client, at all addresses of a node.
func servicePortsOf(n *nodeproto.Network, node string) (ports []publishedPort) {
	for name, svc := range n.Services {
		if svc.Spec.Type == corev1.ServiceTypeClusterIP {
			continue
		}
		for _, p := range servicenat.PortsOnNode(svc, n.EndpointSlicesOf(name), node, n.Peers[node].Zone) {
			isRestricted := p.IsBalancer && len(svc.Spec.LoadBalancerSourceRanges) > 0
			if len(p.Endpoints) > 0 && !isRestricted {
				ports = append(ports, publishedPort{port: portOf(int(p.Number), p.Protocol), target: p.Endpoints[0]})
			}
		}
	}
	return ports
}

// hostAddress is an IPv4 address of this host.
type hostAddress struct {
	link    string
	address netip.Addr
}

// publishedFlows returns the connections from the internet to published ports. It sorts ports.
func publishedFlows(ports []publishedPort, host []hostAddress, routeTo func(netip.Addr) route) (flows []flow) {
	slices.SortStableFunc(ports, func(a, b publishedPort) int { return comparePorts(a.port, b.port) })
	uplink := cmp.Or(routeTo(outsideIPv4).link, anyLink)
	for _, p := range ports[:min(len(ports), maxTracedPorts)] {
		packet := newConnection(port{int(p.target.Port()), p.protocol}, outsideIPv4, uplink)
		packet.Out, packet.Destination = routeTo(p.target.Addr()).link, p.target.Addr()
		packet.PublishedPort = p.number
		packet.AnyClient = true
		isOnAllLinks := !p.hostIP.IsValid() || p.hostIP.IsUnspecified()
		isOnUplink := isOnAllLinks || slices.Contains(host, hostAddress{uplink, p.hostIP})
		isForwarded := packet.Out != "lo" && packet.Out != ""
		if !isOnUplink || !isForwarded {
			continue
		}
		flows = append(flows, flow{
			text:    "visitors of Pods",
			chain:   iptables.Forward,
			packet:  packet,
			port:    p.port,
			match:   fmt.Sprintf("-p %s -m conntrack --ctstate DNAT --ctorigdstport %d", p.protocol, p.number),
			ufwRule: "", // ufw cannot match the published port, so it would open other ports too
		})
	}
	return flows
}

// isClosedOnPurpose reports whether DOCKER-USER, or its translation for Pods, closes a published port.
func isClosedOnPurpose(table iptables.Table, f flow) bool {
	if f.packet.PublishedPort == 0 {
		return false
	}
	block := table.Trace(iptables.Forward, f.packet)
	isTranslated := block != nil && slices.ContainsFunc(block.Chains, iptables.IsTranslated)
	return isTranslated || table.Trace(iptables.DockerUser, f.packet) != nil
}

// composeBridge stands for the network of a Compose project, which is gone once the project runs as Pods.
var composeBridge = hostAddress{"br-000000000000", netip.MustParseAddr("172.18.0.1")}

// describeExposure returns a sentence about the published ports that DOCKER-USER would close on some network of Docker.
// Such a rule may be meant for another container, so it only warns.
func describeExposure(table iptables.Table, published []flow, host []hostAddress) []string {
	var first *iptables.Block
	var ports, commands []string
	for _, f := range published {
		block := missedRule(table, f.packet, host)
		first = cmp.Or(first, block)
		if block == nil || block.Rule != first.Rule || len(ports) == maxPortsInMessage {
			continue
		}
		match := f.match + " --ctdir ORIGINAL"
		if f.packet.In != anyLink {
			match = "-i " + f.packet.In + " " + match
		}
		command := fmt.Sprintf("%s -I %s %d %s -j DROP", iptables.IPv4, iptables.DockerUser, block.Position, match)
		ports, commands = lists.AppendNew(ports, f.port.String()), lists.AppendNew(commands, command)
	}
	if first == nil {
		return nil
	}
	const format = "published port %s is open, because the rule `%s` covers only Docker's networks: " +
		"run `%s`, or use RETURN instead of DROP to keep a port open"
	return []string{fmt.Sprintf(format, strings.Join(ports, ", "), first.Rule, strings.Join(commands, " && "))}
}

// missedRule returns the rule of DOCKER-USER that a stranger passes only because Pods are not on Docker's networks.
func missedRule(table iptables.Table, p iptables.Packet, host []hostAddress) *iptables.Block {
	p.AnyClient = false
	if table.Trace(iptables.Forward, p) != nil || table.HasExplicitVerdict(iptables.DockerUser, p) {
		return nil
	}
	for _, a := range append(slices.Clip(host), composeBridge) {
		if a.link != "docker0" && !strings.HasPrefix(a.link, "br-") {
			continue
		}
		p.Out, p.Destination = a.link, a.address
		if block := table.Trace(iptables.DockerUser, p); block != nil {
			return block
		}
	}
	return nil
}

// describeMissedExceptions returns a sentence about the first published port that DOCKER-USER closes to everybody,
// although it admits some clients to Compose's networks.
func describeMissedExceptions(table iptables.Table, published []flow) []string {
	for _, f := range published {
		p := f.packet
		p.Source = netip.Addr{}
		block := table.Trace(iptables.DockerUser, p)
		p.Out, p.Destination = composeBridge.link, composeBridge.address
		isClosedByName := table.HasExplicitVerdict(iptables.DockerUser, f.packet)
		if block == nil || isClosedByName || table.Trace(iptables.DockerUser, p) != nil {
			continue
		}
		const format = "the rule `%s` blocks %s at port %s, because its exceptions name only Docker's networks: " +
			"repeat them with `-o mv+`"
		return []string{fmt.Sprintf(format, block.Rule, f.text, f.port)}
	}
	return nil
}

// describeDiversions returns a sentence about the first published port that a rule of the nat table keeps visitors
// from. That may be a mistake: under Docker, a port that such a rule skips is still served by a proxy.
func describeDiversions(nat, filter iptables.Table, published []flow) []string {
	for _, f := range published {
		arriving := newConnection(f.port, f.packet.Source, f.packet.In)
		arriving.IsForHost = true
		rule := nat.Diversion(arriving)
		if rule == "" || isClosedOnPurpose(filter, f) {
			continue
		}
		const format = "the rule `%s` of the nat table blocks %s at port %s: " +
			"exempt the port from that rule, or close it in %s if that is intended"
		return []string{fmt.Sprintf(format, rule, f.text, f.port, iptables.DockerUser)}
	}
	return nil
}
