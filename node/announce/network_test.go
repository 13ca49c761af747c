package announce

import (
	"log/slog"
	"net"
	"net/netip"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/testhost"
)

// lan is a local network with two nodes and a client.
type lan struct {
	t      *testing.T
	client netns.NsHandle
	wiring netns.NsHandle
	nodes  map[string]*lanNode
	know   *link.Network // what servers have told all nodes
	now    time.Time
}

type lanNode struct {
	*Announcer
	ns   netns.NsHandle
	lost map[string]bool
	mac  string
}

const theAddress = "192.0.2.100"

func newLAN(t *testing.T) *lan {
	t.Helper()
	l := &lan{t: t, nodes: map[string]*lanNode{}, know: balanced(theAddress), now: time.Now()}
	clear(l.know.Peers)
	wiring := testhost.NewNetNS(t)
	l.wiring = wiring
	l.run(wiring, "ip link add br0 type bridge")
	l.run(wiring, "ip link set br0 up")
	plug := func(name, address string) netns.NsHandle {
		ns := testhost.NewNetNS(t)
		testhost.InNetNS(t, wiring, func() {
			attrs := netlink.NewLinkAttrs()
			attrs.Name = name
			must(t, netlink.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: "eth0", PeerNamespace: netlink.NsFd(ns)}))
		})
		l.run(wiring, "ip link set "+name+" master br0 up")
		l.run(ns, "ip addr add "+address+"/24 dev eth0")
		l.run(ns, "ip link set lo up")
		l.connect(ns, name)
		return ns
	}
	l.client = plug("client", "192.0.2.9")
	for name, address := range map[string]string{"n1": "192.0.2.1", "n2": "192.0.2.2"} {
		n := &lanNode{ns: plug(name, address), lost: map[string]bool{}}
		n.Announcer = New(Config{Cluster: "test", Node: name, Log: slog.New(slog.NewTextHandler(t.Output(), nil))})
		testhost.InNetNS(t, n.ns, func() {
			device, err := net.InterfaceByName("eth0")
			must(t, err)
			n.mac = device.HardwareAddr.String()
			l.know.Peers[name] = link.Peer{Name: name, Address: address, Networks: strings.Join(Networks(), " ")}
		})
		l.nodes[name] = n
	}
	return l
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (l *lan) run(ns netns.NsHandle, command string) {
	l.t.Helper()
	testhost.InNetNS(l.t, ns, func() {
		if out, err := exec.Command("/bin/sh", "-c", command).CombinedOutput(); err != nil {
			l.t.Fatalf("%s: %v: %s", command, err, out)
		}
	})
}

// connect brings a machine's link up, and waits until the kernel has noticed that at both ends.
func (l *lan) connect(ns netns.NsHandle, name string) {
	l.t.Helper()
	await := func(device, state string) string {
		check := "ip -d link show dev " + device + " | grep -q 'state " + state + "'"
		return "for i in $(seq 3000); do " + check + " && exit; sleep 0.01; done; false"
	}
	l.run(ns, "ip link set eth0 up; "+await("eth0", "UP"))
	l.run(l.wiring, await(name, "forwarding"))
}

// meet fills the nodes' neighbour tables, as pings do.
func (l *lan) meet() {
	for _, n := range l.nodes {
		for _, peer := range l.know.Peers {
			testhost.InNetNS(l.t, n.ns, func() {
				if conn, err := net.DialTimeout("tcp", peer.Address+":9", time.Second); err == nil {
					conn.Close()
				}
			})
		}
	}
}

// step makes a node reconcile its addresses, some time after the last step of any node.
func (l *lan) step(name string, later time.Duration) {
	l.t.Helper()
	n := l.nodes[name]
	l.now = l.now.Add(later)
	seen := *l.know
	seen.Lost = n.lost
	if err := n.Apply(l.t.Context(), &seen, link.NetworkChange{Lost: true}); err != nil {
		l.t.Error(err)
	}
	testhost.InNetNS(l.t, n.ns, func() { n.Announcer.step(l.now) })
}

// owners returns the hardware addresses that answer a client's ARP request for the address in time.
func (l *lan) owner() (owner string) {
	l.t.Helper()
	testhost.InNetNS(l.t, l.client, func() {
		device, err := net.InterfaceByName("eth0")
		must(l.t, err)
		w, err := openWire(device.Index)
		must(l.t, err)
		defer w.close()
		found, err := w.ask([]netip.Addr{netip.MustParseAddr(theAddress)}, time.Second)
		must(l.t, err)
		for _, by := range found {
			owner = by.String()
		}
	})
	for name, n := range l.nodes {
		if n.mac == owner {
			return name
		}
	}
	return owner
}

func TestANodeThatIgnoresARPIsInNoNetwork(t *testing.T) {
	l := newLAN(t)
	n1 := l.nodes["n1"].ns
	look := func() (found string) {
		testhost.InNetNS(t, n1, func() { found = strings.Join(Networks(), " ") })
		return found
	}
	if got := look(); got != "192.0.2.0/24" {
		t.Errorf("networks are %q", got)
	}
	l.run(n1, "echo 1 > /proc/sys/net/ipv4/conf/eth0/arp_ignore")
	if got := look(); got != "" {
		t.Errorf("networks are %q, although the node does not answer", got)
	}
}

func TestAnAddressMovesToTheNextNodeAndBack(t *testing.T) {
	l := newLAN(t)
	l.meet()
	usual := choose(netip.MustParseAddr(theAddress), []string{"n1", "n2"})
	other := map[string]string{"n1": "n2", "n2": "n1"}[usual]
	answers := func(when, want string) {
		t.Helper()
		if got := l.owner(); got != want {
			t.Fatalf("%s, %q answers, want %q", when, got, want)
		}
	}
	l.step(other, 0)
	answers("before the first node knows", "")
	l.step(usual, 0)
	answers("at first", usual)

	l.nodes[other].lost[usual] = true
	l.step(other, time.Second)
	answers("when the nodes only cannot reach each other", usual)
	l.run(l.nodes[usual].ns, "ip link set eth0 down")
	l.step(other, time.Second)
	answers("when the first node is dead", other)

	l.run(l.nodes[usual].ns, "ip link del "+deviceOf("test")) // it starts again
	l.connect(l.nodes[usual].ns, usual)
	l.meet()
	delete(l.nodes[other].lost, usual)
	l.step(other, watchEvery)
	answers("when the machine is back and its agent is not", other)
	l.step(usual, time.Second)
	answers("before a server has told the news", other)
	l.know.Heard = l.now.Add(time.Millisecond)
	l.step(usual, time.Second)
	l.step(other, time.Second)
	answers("when the first node is back", usual)
	l.step(other, watchEvery)
	l.step(usual, watchEvery)
	answers("later", usual)

	cordoned := l.know.Peers[usual]
	cordoned.Networks = ""
	l.know.Peers[usual] = cordoned
	l.step(usual, time.Second)
	l.step(other, time.Second)
	answers("when the first node is cordoned, until its successor is sure", usual)
	l.know.Heard = l.now.Add(time.Millisecond)
	l.step(other, time.Second)
	l.step(usual, time.Second)
	answers("when a server has confirmed it", other)

	clear(l.know.Services)
	l.step(other, time.Second)
	l.step(usual, time.Second)
	answers("without the Service", "")
}

func TestAnAddressThatAnotherMachineUsesIsLeftToIt(t *testing.T) {
	l := newLAN(t)
	usual := choose(netip.MustParseAddr(theAddress), []string{"n1", "n2"})
	l.run(l.client, "ip addr add "+theAddress+"/32 dev eth0")
	l.know.Heard = l.now.Add(time.Hour)
	for range 3 {
		l.step(usual, strangeFor/2)
	}
	err := l.nodes[usual].Apply(t.Context(), l.know, link.NetworkChange{})
	if err == nil || !strings.Contains(err.Error(), "another machine") || !strings.Contains(err.Error(), theAddress) {
		t.Errorf("the error is %v", err)
	}
	l.run(l.nodes[usual].ns, "! ip addr show | grep -q "+theAddress)
	l.run(l.client, "ip addr del "+theAddress+"/32 dev eth0")
	testhost.InNetNS(t, l.nodes[usual].ns, func() { l.nodes[usual].Announcer.step(l.now.Add(watchEvery)) })
	if got := l.owner(); got != usual {
		t.Errorf("when the address is free, %q answers", got)
	}
	if err := l.nodes[usual].Apply(t.Context(), l.know, link.NetworkChange{}); err != nil {
		t.Errorf("the problem is over: %v", err)
	}
}

// A stopped agent must not keep its address forever, because its routes go stale.
func TestTheKernelForgetsAddressesWithoutAnAgent(t *testing.T) {
	l := newLAN(t)
	usual := choose(netip.MustParseAddr(theAddress), []string{"n1", "n2"})
	lifetime := func() (left int) {
		testhost.InNetNS(t, l.nodes[usual].ns, func() {
			device, err := netlink.LinkByName(deviceOf("test"))
			must(t, err)
			held, err := netlink.AddrList(device, netlink.FAMILY_V4)
			must(t, err)
			if len(held) != 1 {
				t.Fatalf("addresses are %v", held)
			}
			left = held[0].ValidLft
		})
		return left
	}
	l.step(usual, 0)
	if got := lifetime(); got <= 0 || got > int(lease.Seconds()) {
		t.Errorf("the address stays for %d s, want at most %s", got, lease)
	}
	for name := range l.nodes {
		if name != usual {
			delete(l.know.Peers, name)
		}
	}
	l.step(usual, watchEvery)
	if got := lifetime(); got > 0 && uint32(got) != 1<<32-1 {
		t.Errorf("although no other node could answer, the address stays only for %d s", got)
	}
}

func TestAnAnswerCountsThoughTheNodeIsLateToReadIt(t *testing.T) {
	l := newLAN(t)
	var w *wire
	testhost.InNetNS(t, l.client, func() {
		device, err := net.InterfaceByName("eth0")
		must(t, err)
		w, err = openWire(device.Index)
		must(t, err)
	})
	defer w.close()
	l.meet() // the nodes' probes are still queued in the socket
	found, err := w.ask([]netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")}, 0)
	if len(found) == 0 || err != nil {
		t.Errorf("found %v, %v", found, err)
	}
}
