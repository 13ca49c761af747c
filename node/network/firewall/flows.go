package firewall

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/network/iptables"
)

// These addresses stand for hosts on the internet. They are only compared with rules and routes, and get no packet.
var (
	outsideIPv4 = netip.MustParseAddr("203.0.113.113")
	outsideIPv6 = netip.MustParseAddr("2001:db8::113")
)

const (
	// maxTracedPorts bounds the work on a node with very many Services.
	maxTracedPorts = 256
	// clientPort stands for any port that the kernel gives to a client.
	clientPort = 47113
	// anyLink stands for the uplink of a host without a default route. Only rules for all links match it.
	anyLink = "(any)"
)

// port is a port of the router or of a Pod.
type port struct {
	number   int
	protocol string // as iptables names it
}

func (p port) String() string { return fmt.Sprintf("%d/%s", p.number, p.protocol) }

func comparePorts(a, b port) int {
	return cmp.Or(a.number-b.number, strings.Compare(a.protocol, b.protocol))
}

// servedPorts are the ports that a node's firewall must let through.
type servedPorts struct {
	router   []port
	pods     map[port]netip.Addr // one Pod for each port that a Service leads to
	nodes    []peer              // some other nodes
	services []publishedPort
	hasIPv6  bool
}

func servedPortsOf(n *nodeproto.Network, node string) servedPorts {
	s := servedPorts{pods: map[port]netip.Addr{}, services: servicePortsOf(n, node), hasIPv6: n.Settings.IPv6}
	for _, host := range n.Hosts {
		if p := (port{int(host.Port), "tcp"}); n.Peers[node].Router && !slices.Contains(s.router, p) {
			s.router = append(s.router, p)
		}
	}
	slices.SortFunc(s.router, comparePorts)
	own, _ := netip.ParsePrefix(n.Peers[node].PodCIDR) // a node without a range has no Pods
	for _, byName := range n.Slices {
		for _, slice := range byName {
			s.addEndpoints(slice, own)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(n.Peers)) {
		pods, err := netip.ParsePrefix(n.Peers[name].PodCIDR)
		if err == nil && name != node && len(s.nodes) < maxPeersPerRound {
			s.nodes = append(s.nodes, peer{name: name, gateway: gatewayOf(pods)})
		}
	}
	return s
}

func (s *servedPorts) addEndpoints(slice *discoveryv1.EndpointSlice, own netip.Prefix) {
	for _, e := range slice.Endpoints {
		address, _ := netip.ParseAddr(cmp.Or(e.Addresses...))
		if !own.Contains(address) || address == gatewayOf(own) {
			continue
		}
		for _, p := range slice.Ports {
			key := portOf(int(ptr.Deref(p.Port, 0)), ptr.Deref(p.Protocol, corev1.ProtocolTCP))
			if known, ok := s.pods[key]; !ok || address.Less(known) {
				s.pods[key] = address
			}
		}
	}
}

// flow is traffic that should pass this host's firewall.
type flow struct {
	text    string // such as "visitors of the router"
	chain   string
	packet  iptables.Packet
	port    port   // zero for all ports
	match   string // the options of iptables that select it
	ufwRule string // the arguments of ufw that allow it, or ""
}

// route is the way to an address. It is zero if there is none.
type route struct {
	link string
	via  netip.Addr
}

// visitorFlows returns the connections from the internet to the router.
func (s servedPorts) visitorFlows(visitor netip.Addr, routeTo func(netip.Addr) route) (flows []flow) {
	link := cmp.Or(routeTo(visitor).link, anyLink)
	for _, p := range s.router {
		packet := newConnection(p, visitor, link)
		packet.AnyClient = true
		flows = append(flows, flow{
			text:    "visitors of the router",
			chain:   iptables.Input,
			packet:  packet,
			port:    p,
			match:   fmt.Sprintf("-p tcp --dport %d", p.number),
			ufwRule: "allow " + p.String(),
		})
	}
	return flows
}

func newConnection(to port, source netip.Addr, link string) iptables.Packet {
	return iptables.Packet{
		In:       link,
		Source:   source,
		Protocol: to.protocol,
		Port:     to.number,
		State:    iptables.New,
	}
}

// podFlows returns the cluster's own traffic to this node's Pods. pod is the address of any of them.
func (s servedPorts) podFlows(all netip.Prefix, pod netip.Addr, routeTo func(netip.Addr) route) (flows []flow) {
	podLink := routeTo(pod).link
	ports := slices.SortedFunc(maps.Keys(s.pods), comparePorts)
	ports = append(ports[:min(len(ports), maxTracedPorts)], port{})
	add := func(text string, source netip.Addr, link string, allowed fmt.Stringer) {
		for _, p := range ports {
			packet := newConnection(cmp.Or(p, port{clientPort, "tcp"}), source, link)
			packet.Out, packet.Destination = podLink, cmp.Or(s.pods[p], pod)
			flows = append(flows, flow{
				text:    text,
				chain:   iptables.Forward,
				packet:  packet,
				port:    p,
				match:   "-s " + allowed.String(),
				ufwRule: "route prepend allow from " + allowed.String(),
			})
		}
	}
	add("traffic between Pods", pod, podLink, all)
	for _, other := range s.nodes {
		r := routeTo(other.gateway)
		add("traffic between Pods", other.gateway, r.link, all)
		if r.via.IsValid() && r.via != other.gateway { // a neighbour's router connects from its node's address
			add("traffic from node "+other.name+" to Pods", r.via, r.link, r.via)
		}
	}
	reply := iptables.Packet{In: routeTo(outsideIPv4).link, Source: outsideIPv4, State: iptables.Established}
	reply.Out, reply.Destination = podLink, pod
	return append(flows, flow{
		text:   "replies from the internet to Pods",
		chain:  iptables.Forward,
		packet: reply,
		match:  "-m conntrack --ctstate RELATED,ESTABLISHED",
	})
}
