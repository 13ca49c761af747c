//go:build integration

package podnet

import (
	"net"
	"net/netip"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
)

func TestAttachIsIdempotent(t *testing.T) {
	n := open(t, "idempotent")
	s, first := attachSandbox(t, n, "one")
	again, err := n.Attach(t.Context(), Sandbox{Key: "one", NetNS: s.ns})
	if err != nil || again != first {
		t.Errorf("attached again as %s (%v), want %s", again, err, first)
	}
	for range 2 {
		check(t, n.Detach(t.Context(), "one"))
	}
	if ports, err := n.Addresses(); err != nil || len(ports) != 0 {
		t.Errorf("after Detach: %v, %v", ports, err)
	}
}

// The kernel drops packets for a link that is not up yet, and repeats a lost ARP request only after a second.
func TestAttachWaitsForLinkUp(t *testing.T) {
	n := open(t, "a")
	n.veths.upTimeout = dialTimeout
	for i := range 20 {
		key := strconv.Itoa(i)
		attachSandbox(t, n, key)
		links, err := n.listLinks()
		check(t, err)
		for _, link := range links {
			state := link.Attrs().OperState
			if link.Attrs().Name == n.names.hostVeth(key) && state != netlink.OperUp {
				t.Errorf("the link of sandbox %s is %s when Plug returns, want up", key, state)
			}
		}
	}
}

func TestOpenFindsAttachedSandboxes(t *testing.T) {
	_, address := attachSandbox(t, open(t, "restart"), "one")
	n := open(t, "restart")
	if ports, err := n.Addresses(); err != nil || ports["one"] != address {
		t.Errorf("ports %v (%v), want one at %s", ports, err, address)
	}
	if _, other := attachSandbox(t, n, "two"); other == address {
		t.Errorf("a second Pod got %s as well", other)
	}
}

func TestAttachRedoesInterruptedAttempt(t *testing.T) {
	n := open(t, "half")
	s, _ := attachSandbox(t, n, "one")
	link, err := n.handle.LinkByName(n.names.hostVeth("one"))
	check(t, err)
	check(t, n.handle.LinkSetAlias(link, ""))
	address, err := n.Attach(t.Context(), Sandbox{Key: "one", NetNS: s.ns})
	check(t, err)
	if ports, _ := n.Addresses(); ports["one"] != address || len(ports) != 1 {
		t.Errorf("ports %v, want one at %s", ports, address)
	}
}

func TestAddressesOfDeadSandboxesAreFreed(t *testing.T) {
	small := podRange
	podRange = netip.MustParsePrefix("10.244.7.0/29")
	defer func() { podRange = small }()
	n := open(t, "small")
	var dying sandbox
	for i := range 5 {
		dying, _ = attachSandbox(t, n, strconv.Itoa(i))
	}
	last := newSandbox(t)
	if _, err := n.Attach(t.Context(), Sandbox{Key: "last", NetNS: last.ns}); err == nil {
		t.Fatal("a sixth sandbox was attached in a range of five addresses")
	}
	dying.kill()
	waitForLinkGone(t, n, "4")
	_, err := n.Attach(t.Context(), Sandbox{Key: "last", NetNS: last.ns})
	check(t, err)
}

// waitForLinkGone waits until the link of a dead sandbox is gone. The kernel removes namespaces asynchronously.
func waitForLinkGone(t *testing.T, n *Network, key string) {
	t.Helper()
	for deadline := time.Now().Add(dialTimeout); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		if _, err := n.handle.LinkByName(n.names.hostVeth(key)); err != nil {
			return
		}
	}
	t.Fatalf("the link of %s is still there", key)
}

func TestAttachCleansUpOnFailure(t *testing.T) {
	n := open(t, "failed")
	if _, err := n.Attach(t.Context(), Sandbox{Key: "one", NetNS: "/nonexistent"}); err == nil {
		t.Error("attached a namespace that does not exist")
	}
	if ports, err := n.Addresses(); err != nil || len(ports) != 0 {
		t.Errorf("ports %v, %v", ports, err)
	}
	if _, address := attachSandbox(t, n, "two"); address.String() != "10.244.7.3" && address.String() != "10.244.7.2" {
		t.Errorf("the next sandbox has address %s, want one of the first two", address)
	}
}

func TestHostPortHasOneOwner(t *testing.T) {
	n := open(t, "owner")
	port := HostPort{HostPort: 8080, Port: 80, Protocol: corev1.ProtocolTCP}
	_, owner := attachSandbox(t, n, "one", port)
	s := newSandbox(t)
	two := Sandbox{Key: "two", NetNS: s.ns, HostPorts: []HostPort{port}}
	_, err := n.Attach(t.Context(), two)
	want := "host port 8080/tcp is already in use by the Pod with address " + owner.String()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("two Pods want one host port: %v, want %q", err, want)
	}
	if ports, err := open(t, "owner").Addresses(); err != nil || len(ports) != 1 {
		t.Errorf("a sandbox without its host port counts as attached: %v, %v", ports, err)
	}
	check(t, n.Detach(t.Context(), "one"))
	_, err = n.Attach(t.Context(), two)
	check(t, err)
}

func TestHostPortsOfADeadSandboxAreFree(t *testing.T) {
	n := open(t, "dead")
	port := HostPort{HostPort: 8081, Port: 80, Protocol: corev1.ProtocolTCP}
	dying, _ := attachSandbox(t, n, "one", port)
	dying.kill()
	waitForLinkGone(t, n, "one")
	_, address := attachSandbox(t, n, "two", port)
	got := run(t, "nft list map ip "+n.Name()+" "+mapHostPorts)
	if !strings.Contains(got, `8081 comment "two" : `+address.String()+" . 80") {
		t.Errorf("the port does not lead to %s:\n%s", address, got)
	}
	check(t, n.Detach(t.Context(), "two"))
	if got := run(t, "nft list map ip "+n.Name()+" "+mapHostPorts); strings.Contains(got, "8081") {
		t.Errorf("after Detach the port leads somewhere:\n%s", got)
	}
}

// After a restart of an engine without live-restore, every sandbox is dead and all Pods start again at the same time.
func TestHostPortsAreFreedConcurrently(t *testing.T) {
	n := open(t, "crowd")
	const many = 8
	port := func(i int) HostPort { return HostPort{HostPort: uint16(8000 + i), Port: 80} }
	var dying []sandbox
	for i := range many {
		s, _ := attachSandbox(t, n, strconv.Itoa(i), port(i))
		dying = append(dying, s)
	}
	for i, s := range dying {
		s.kill()
		waitForLinkGone(t, n, strconv.Itoa(i))
	}
	var all errgroup.Group
	for i := range many {
		next := Sandbox{
			Key:       "next" + strconv.Itoa(i),
			NetNS:     newSandbox(t).ns,
			HostPorts: []HostPort{port(i)},
		}
		all.Go(func() error {
			_, err := n.Attach(t.Context(), next)
			return err
		})
	}
	check(t, all.Wait())
}

func TestMTUFollowsTheUplink(t *testing.T) {
	run(t, "ip link add uplink0 mtu 1400 type veth peer name uplink1")
	run(t, "ip addr add 10.98.0.1/24 dev uplink0")
	run(t, "ip link set uplink0 up")
	run(t, "ip route add default via 10.98.0.2")
	t.Cleanup(func() { exec.Command("ip", "link", "del", "uplink0").Run() })
	n := open(t, "mtu")
	s, _ := attachSandbox(t, n, "one")
	in(t, s.ns, func() {
		eth, err := net.InterfaceByName(podLink)
		if err != nil || eth.MTU != 1400 {
			t.Errorf("MTU of the Pod: %+v (%v), want 1400", eth, err)
		}
	})
}

// A node gets a new range if its own was given to another node while it was away. Nothing of the former range may stay
// on it, or packets for the other node's Pods would never leave this node.
func TestPodCIDRChangeRemovesOldRange(t *testing.T) {
	l := newLab(t)
	m, other := l.host(t, 1), l.host(t, 1)
	former := m.self.Pods
	for _, of := range []*labHost{m, other} {
		check(t, of.setPeers(m, other))
	}
	old, _ := m.attachSandbox(t, "old")
	m.self.Pods = netip.MustParsePrefix("10.244.77.0/24")
	other.self.Pods = former
	m.open(t)
	other.open(t)
	in(t, m.ns, func() {
		if out, err := m.OutOfRange("old"); err != nil || !out {
			t.Errorf("a Pod with an address of the former range: OutOfRange = %t, %v", out, err)
		}
		check(t, m.Detach(t.Context(), "old"))
		_, err := m.Attach(t.Context(), Sandbox{Key: "new", NetNS: old.ns})
		check(t, err)
		if out, err := m.OutOfRange("new"); err != nil || out {
			t.Errorf("a Pod with an address of the new range: OutOfRange = %t, %v", out, err)
		}
	})
	for _, of := range []*labHost{m, other} {
		check(t, of.setPeers(m, other))
		check(t, of.sync())
	}
	if routes := other.run(t, "ip route show type unreachable"); !strings.Contains(routes, former.String()) {
		t.Errorf("unused addresses still lead to the node that had the range before:\n%s", other.run(t, "ip route"))
	}
	theirs, address := other.attachSandbox(t, "theirs")
	serve(t, theirs.ns, ":80")
	for _, at := range []string{address.String(), gateway(former).String()} {
		if at != address.String() {
			serve(t, other.ns, at+":80")
		}
		for who, ns := range map[string]string{"the node": m.ns, "its Pod": old.ns} {
			if sourceSeenBy(t, ns, at+":80") == "" {
				t.Errorf("%s does not reach %s on the node that has the range now", who, at)
			}
		}
	}
}
