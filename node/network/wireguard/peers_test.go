package wireguard

import (
	"crypto/sha256"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/encryption"
)

func keyOf(name string) wgtypes.Key { return sha256.Sum256([]byte(name)) }

// lab is the node n1 with a simulated device.
type lab struct {
	network  *nodeproto.Network
	sessions sessions
	device   []wgtypes.Peer
	status   *encryption.Status
	now      time.Time
}

func newLab(nodes int) *lab {
	l := &lab{network: nodeproto.NewNetwork(), sessions: sessions{}, now: time.Unix(1e9, 0)}
	l.network.Ranges = nodeproto.Ranges{Pods: "10.244.0.0/16", Services: "10.96.0.0/16"}
	for range nodes {
		l.join()
	}
	return l
}

func (l *lab) join() {
	number := len(l.network.Peers) + 1
	name := fmt.Sprint("n", number)
	address := netip.AddrFrom4([4]byte{192, 0, 2, byte(number)})
	l.network.Peers[name] = nodeproto.Peer{
		Name:    name,
		PodCIDR: fmt.Sprintf("10.244.%d.0/24", number),
		Address: address.String(),
		WireGuard: &encryption.Status{
			Phase:     encryption.Enforced,
			PublicKey: keyOf(name).String(),
			Port:      encryption.DefaultPort,
			Addresses: []netip.Addr{address},
		},
	}
}

func (l *lab) edit(name string, change func(*nodeproto.Peer)) {
	p := l.network.Peers[name]
	change(&p)
	l.network.Peers[name] = p
}

var ownLinks = localAddresses{subnets: []netip.Prefix{netip.MustParsePrefix("192.0.2.1/24")}}

// after lets some time pass, reconciles once, and applies the changes to the device.
func (l *lab) after(d time.Duration) []wgtypes.PeerConfig {
	l.now = l.now.Add(d)
	v := newView("n1", l.network)
	changes := l.sessions.reconcile(v, ownLinks, l.device, l.now)
	l.status = &encryption.Status{NoHandshake: l.sessions.noHandshake(v, l.status, l.now)}
	for _, c := range changes {
		p := l.peer(c.PublicKey)
		if c.Endpoint != nil {
			p.Endpoint = c.Endpoint
		}
		if c.ReplaceAllowedIPs {
			p.AllowedIPs = c.AllowedIPs
		}
		if c.PersistentKeepaliveInterval != nil {
			p.PersistentKeepaliveInterval = *c.PersistentKeepaliveInterval
		}
		if c.Remove {
			l.device = slices.DeleteFunc(l.device, func(p wgtypes.Peer) bool { return p.PublicKey == c.PublicKey })
		}
	}
	return changes
}

func (l *lab) peer(key wgtypes.Key) *wgtypes.Peer {
	for i := range l.device {
		if l.device[i].PublicKey == key {
			return &l.device[i]
		}
	}
	l.device = append(l.device, wgtypes.Peer{PublicKey: key})
	return &l.device[len(l.device)-1]
}

// handshake completes a handshake with some nodes.
func (l *lab) handshake(names ...string) {
	for _, name := range names {
		p := l.peer(keyOf(name))
		p.LastHandshakeTime = l.now
		p.ReceiveBytes += 100
	}
}

// connected returns a lab in which all tunnels work.
func connected(nodes int) *lab {
	l := newLab(nodes)
	l.after(0)
	for i := 2; i <= nodes; i++ {
		l.handshake(fmt.Sprint("n", i))
	}
	l.after(time.Second)
	return l
}

func (l *lab) ranges(name string) (ranges []string) {
	for _, r := range l.peer(keyOf(name)).AllowedIPs {
		ranges = append(ranges, r.String())
	}
	return ranges
}

func TestJoiningAndLeavingChangeOnePeer(t *testing.T) {
	l := connected(50)
	if changes := l.after(time.Minute); len(changes) != 0 {
		t.Errorf("an idle node changes %d peers", len(changes))
	}
	l.join()
	if changes := l.after(0); len(changes) != 1 || changes[0].PublicKey != keyOf("n51") {
		t.Errorf("a join changes %v", changes)
	}
	delete(l.network.Peers, "n7")
	if diff := cmp.Diff([]wgtypes.PeerConfig{{PublicKey: keyOf("n7"), Remove: true}}, l.after(0)); diff != "" {
		t.Errorf("a removal changes:\n%s", diff)
	}
}

func TestEndpointsAreTriedInTurnUntilOneWorks(t *testing.T) {
	l := newLab(2)
	l.network.Peers["n2"].WireGuard.Addresses = nil
	for _, text := range []string{"198.51.100.2", "2001:db8::2", "10.244.2.1", "192.0.2.1", "127.0.0.1", "192.0.2.2"} {
		status := l.network.Peers["n2"].WireGuard
		status.Addresses = append(status.Addresses, netip.MustParseAddr(text))
	}
	var tried []string
	for range 3 {
		l.after(attemptTime)
		tried = append(tried, l.device[0].Endpoint.String())
	}
	if diff := cmp.Diff([]string{"192.0.2.2:7445", "198.51.100.2:7445", "192.0.2.2:7445"}, tried); diff != "" {
		t.Error(diff)
	}
	l.handshake("n2")
	if changes := l.after(attemptTime); len(changes) > 0 {
		t.Errorf("a working endpoint is replaced: %v", changes)
	}
}

func TestRotatedKeyKeepsTheLearnedEndpoint(t *testing.T) {
	l := connected(2)
	learned := &net.UDPAddr{IP: net.ParseIP("198.51.100.9"), Port: 61234}
	l.device[0].Endpoint = learned
	l.network.Peers["n2"].WireGuard.PublicKey = keyOf("new").String()
	l.after(0)
	if len(l.device) != 1 || l.device[0].PublicKey != keyOf("new") || l.device[0].Endpoint != learned {
		t.Errorf("peers %v, want only the new key, at %s", l.device, learned)
	}
}

func TestSilentPeerIsReportedUnlessItIsDown(t *testing.T) {
	for _, isDown := range []bool{false, true} {
		l := connected(2)
		l.edit("n2", func(p *nodeproto.Peer) { p.Down = isDown })
		l.device[0].TransmitBytes += keepaliveBytes // needs no reply
		for range 60 {
			l.after(time.Second)
		}
		if l.status.Lacks("n2") {
			t.Error("an idle peer is reported")
		}
		for range (replyTimeout + handshakeTimeout) / time.Second {
			l.device[0].TransmitBytes += 1000
			l.after(time.Second)
		}
		if l.status.Lacks("n2") == isDown {
			t.Errorf("reported %v for a peer that is down: %v", l.status.NoHandshake, isDown)
		}
	}
}

// P5: the other node's agent cannot switch to a direct path, so this one must not.
func TestPathToANodeThatIsDownStays(t *testing.T) {
	l := newLab(2)
	l.after(0)
	l.after(handshakeTimeout)
	l.edit("n2", func(p *nodeproto.Peer) { p.Down = true })
	l.handshake("n2")
	l.after(time.Second)
	if !l.status.Lacks("n2") || !l.sessions.wouldLosePeer(newView("n1", l.network)) {
		t.Error("want the report and the key to stay")
	}
	l.edit("n2", func(p *nodeproto.Peer) { p.Down = false })
	l.after(time.Second)
	if l.status.Lacks("n2") {
		t.Error("a working tunnel is still reported")
	}
}

func TestRelayGetsThePeersRangesUntilItDies(t *testing.T) {
	l := connected(4)
	l.network.Peers["n2"].WireGuard.NoHandshake = []string{"n1"}
	l.after(0)
	want := []string{"10.244.2.0/24", "10.244.3.0/24", "192.0.2.2/32", "192.0.2.3/32"}
	if diff := cmp.Diff(want, l.ranges("n3")); diff != "" || l.ranges("n2") != nil {
		t.Errorf("n2 has %v, and n3:\n%s", l.ranges("n2"), diff)
	}
	v := newView("n1", l.network)
	v.unreachable = map[string]bool{"n3": true}
	if got := v.nextHop("n2", func(string) bool { return true }); got != "n4" {
		t.Errorf("the next relay is %s, want n4", got)
	}
}

func TestNodeAddressesAreRoutedOnlyIfUnambiguous(t *testing.T) {
	l := newLab(7)
	for name, address := range map[string]string{
		"n2": "192.0.2.3",  // n3 has it too
		"n4": "192.0.2.5",  // n5 had it, and is down
		"n6": "10.244.1.9", // a Pod of n1 may have it
		"n7": "2001:db8::7",
	} {
		l.edit(name, func(p *nodeproto.Peer) { p.Address = address })
	}
	l.edit("n5", func(p *nodeproto.Peer) { p.Down = true })
	if got := fmt.Sprint(NodeAddresses(l.network)); got != "map[n1:192.0.2.1 n4:192.0.2.5]" {
		t.Errorf("addresses = %s", got)
	}
}

func TestMTUFitsTheSmallestLink(t *testing.T) {
	for _, tc := range []struct{ own, peer, want int }{
		{1500, 1500, 1420},
		{1500, 1450, 1370},
		{1400, 0, 1320},
		{9001, 9001, 1420},
		{1500, 68, 920},
	} {
		l := newLab(2)
		l.network.Peers["n2"].WireGuard.MTU = tc.peer
		if got := newView("n1", l.network).mtu(localAddresses{ownLinks.subnets, tc.own}); got != tc.want {
			t.Errorf("MTU %d for %+v", got, tc)
		}
	}
}

func TestMTUIsSafeOnceAPathLeavesTheSubnet(t *testing.T) {
	l := newLab(3)
	l.network.Peers["n3"].WireGuard.Addresses = []netip.Addr{netip.MustParseAddr("198.51.100.3")}
	if got := newView("n1", l.network).mtu(ownLinks); got != 1280 {
		t.Errorf("MTU %d, want 1280", got)
	}
}

func TestNodeThatUsesARelayReportsOneThatIsDownAndOutOfReach(t *testing.T) {
	l := newLab(4)
	l.edit("n3", func(p *nodeproto.Peer) { p.Down = true })
	l.network.Peers["n2"].WireGuard.NoHandshake = []string{"n1"}
	l.after(0)
	l.handshake("n4")
	l.after(handshakeTimeout)
	if diff := cmp.Diff([]string{"n2", "n3"}, l.status.NoHandshake); diff != "" {
		t.Error(diff)
	}
}
