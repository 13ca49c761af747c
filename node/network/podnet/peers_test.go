package podnet

import (
	"errors"
	"fmt"
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"
)

const (
	eth0 = 2
	eth1 = 3
	tun0 = 4
)

// testHostNetworks is a host with a VPN and two subnets, one within the other.
var testHostNetworks = hostNetworks{
	addresses: []hostPrefix{
		{link: eth0, name: "eth0", prefix: netip.MustParsePrefix("10.9.0.1/16"), usesARP: true},
		{link: eth1, name: "eth1", prefix: netip.MustParsePrefix("10.9.7.1/24"), usesARP: true},
		{link: tun0, name: "tun0", prefix: netip.MustParsePrefix("10.8.0.1/24")},
	},
	routes: []hostPrefix{
		{link: tun0, name: "tun0", prefix: netip.MustParsePrefix("10.244.66.0/25")},
		{link: tun0, name: "tun0", prefix: netip.MustParsePrefix("10.0.0.0/8")},
	},
}

func peer(name, pods, address string) Peer {
	return Peer{Name: name, Pods: netip.MustParsePrefix(pods), Address: netip.MustParseAddr(address)}
}

func TestPlanChoosesThePathByPeer(t *testing.T) {
	self := peer("self", "10.244.1.0/24", "10.9.0.1")
	for name, tc := range map[string]struct {
		peer Peer
		want int // the link it is a neighbour on; 0 is the tunnel
	}{
		"neighbour":                 {peer("n", "10.244.2.0/24", "10.9.200.2"), eth0},
		"of the narrower subnet":    {peer("n", "10.244.2.0/24", "10.9.7.2"), eth1},
		"elsewhere":                 {peer("n", "10.244.2.0/24", "192.0.2.1"), 0},
		"at the other end of a VPN": {peer("n", "10.244.2.0/24", "10.8.0.2"), 0},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := planRoutes(self.Pods, []Peer{tc.peer, self}, testHostNetworks, nil)
			want := routePlan{self: self, routes: []peerRoute{{Peer: tc.peer, link: tc.want}}}
			want.subnet = netip.MustParsePrefix("10.9.0.1/16")
			unexported := cmp.AllowUnexported(routePlan{}, peerRoute{})
			diff := cmp.Diff(want, got, unexported, cmp.Comparer(samePrefix), cmp.Comparer(sameAddr))
			if diff != "" || err != nil {
				t.Errorf("error %v, paths (-want +got):\n%s", err, diff)
			}
		})
	}
}

func samePrefix(a, b netip.Prefix) bool { return a == b }
func sameAddr(a, b netip.Addr) bool     { return a == b }

func TestPlanFindsOwnNode(t *testing.T) {
	own := netip.MustParsePrefix("10.244.1.0/24")
	other := peer("other", "10.244.2.0/24", "10.9.0.2")
	for name, peers := range map[string][]Peer{
		"by range":                            {other, peer("self", "10.244.1.0/24", "192.0.2.77")},
		"by address, its range not known yet": {other, {Name: "self", Address: netip.MustParseAddr("10.9.0.1")}},
		"by range rather than by address":     {peer("self", "10.244.1.0/24", "192.0.2.77"), other},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := planRoutes(own, peers, testHostNetworks, nil)
			if err != nil || got.self.Name != "self" || len(got.routes) != 1 || got.routes[0].Name != "other" {
				t.Errorf("%+v, %v; want self to be itself and other the one peer", got, err)
			}
		})
	}
}

func TestPlanRejectsOverlaps(t *testing.T) {
	own := netip.MustParsePrefix("10.244.1.0/24")
	overlap := func(pods, device, prefix string) error {
		return &OverlapError{
			Node:      "n",
			Pods:      netip.MustParsePrefix(pods),
			Interface: device,
			Prefix:    netip.MustParsePrefix(prefix),
		}
	}
	for name, tc := range map[string]struct {
		peers []Peer
		open  int   // how many peers are reached
		want  error // compared by its text
	}{
		"an interface's subnet": {
			peers: []Peer{peer("n", "10.9.3.0/24", "192.0.2.1")},
			want:  overlap("10.9.3.0/24", "eth0", "10.9.0.1/16"),
		},
		"a route into it": {
			peers: []Peer{peer("n", "10.244.66.0/24", "10.9.0.2")},
			want:  overlap("10.244.66.0/24", "tun0", "10.244.66.0/25"),
		},
		"a wider route": {
			peers: []Peer{peer("n", "10.244.2.0/24", "10.9.0.2")},
			open:  1,
		},
		"this node's own range": {
			peers: []Peer{peer("n", "10.244.1.128/25", "10.9.0.2")},
			want:  errors.New("the Pod CIDR 10.244.1.128/25 of node n overlaps this node's Pod CIDR 10.244.1.0/24"),
		},
		"another peer's": {
			peers: []Peer{peer("m", "10.244.2.0/23", "10.9.0.3"), peer("k", "10.244.3.0/24", "10.9.0.2")},
			open:  1,
			want:  errors.New("the Pod CIDR 10.244.2.0/23 of node m overlaps 10.244.3.0/24 of node k"),
		},
		"no range yet": {
			peers: []Peer{{Name: "n", Address: netip.MustParseAddr("10.9.0.2")}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := planRoutes(own, tc.peers, testHostNetworks, nil)
			if len(got.routes) != tc.open {
				t.Errorf("open: %+v, want %d", got.routes, tc.open)
			}
			if fmt.Sprint(err) != fmt.Sprint(tc.want) {
				t.Errorf("error %v, want %v", err, tc.want)
			}
		})
	}
}

func TestPlanKeepsExistingRoutes(t *testing.T) {
	n := peer("n", "10.244.66.0/24", "10.9.0.2")
	routed := map[netip.Prefix]netlink.Route{n.Pods: {}}
	got, err := planRoutes(netip.MustParsePrefix("10.244.1.0/24"), []Peer{n}, testHostNetworks, routed)
	if err == nil || len(got.routes) != 1 {
		t.Errorf("open %+v, error %v; want the peer open and an error", got.routes, err)
	}
}

// A node routes to the nodes of its own IP family. For IPv6, that is always by the tunnel.
func TestPlanSkipsTheOtherFamily(t *testing.T) {
	peers := []Peer{
		peer("a4", "10.244.1.0/24", "10.9.0.1"),
		peer("b4", "10.244.2.0/24", "10.9.0.2"),
		peer("a6", "10.244.3.0/24", "fd09::1"),
		peer("b6", "10.244.4.0/24", "fd09::2"),
	}
	host := hostNetworks{addresses: []hostPrefix{
		{link: eth0, prefix: netip.MustParsePrefix("10.9.0.1/16"), usesARP: true},
		{link: eth0, prefix: netip.MustParsePrefix("fd09::1/64"), usesARP: true},
	}}
	for i, want := range map[int]peerRoute{0: {Peer: peers[1], link: eth0}, 2: {Peer: peers[3]}} {
		self := peers[i]
		got, err := planRoutes(self.Pods, peers, host, nil)
		if err != nil || len(got.routes) != 1 || got.routes[0].Name != want.Name || got.routes[0].link != want.link {
			t.Errorf("%s has the routes %+v and the error %v, want only %+v", self.Name, got.routes, err, want)
		}
	}
}

func TestEncryptedPeerAtTheHostsOwnAddressIsNoNeighbour(t *testing.T) {
	self := peer("self", "10.244.1.0/24", "10.9.0.1")
	self.Encrypted = true
	former := peer("former", "10.244.2.0/24", "10.9.0.1")
	got, err := planRoutes(self.Pods, []Peer{former, self}, testHostNetworks, nil)
	if err != nil || len(got.routes) != 1 || got.nextHop(got.routes[0], tun0).via != gateway(former.Pods) {
		t.Errorf("routes %v (%v), want one by the gateway: the kernel refuses a local next hop", got.routes, err)
	}
}
