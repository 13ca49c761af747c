//go:build integration

package ipv6ports

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/network/podnet"
	"github.com/mainstay-cluster/mainstay/node/network/relay"
	"github.com/mainstay-cluster/mainstay/node/router"
	"github.com/mainstay-cluster/mainstay/test/testhost"
)

func TestMain(m *testing.M) { testhost.Main(m) }

const (
	// hangTimeout bounds every wait. Even a busy machine needs far less.
	hangTimeout = 20 * time.Second

	nodeIP, otherNodeIP, clientIP = "fd00::1", "fd00::2", "fd00::99"
	// The replies of the Pod, and what stands for a refusal by the kernel and by the relay.
	fromPod, refused, reset = "Pod", "refused", "reset"
)

// lab is a node in the test's network namespace, with a real router, and a client in a namespace of its own.
type lab struct {
	*testing.T
	client  netns.NsHandle
	edge    *Edge
	network *nodeproto.Network
	dir     string
	routers []*router.Client
}

// newLab returns a lab with the LoadBalancer of networkWithBalancer, and the host port 53 for UDP.
func newLab(t *testing.T) *lab {
	l := &lab{T: t, client: testhost.NewNetNS(t), network: networkWithBalancer(), dir: t.TempDir()}
	l.connectClient()
	l.listen("tcp4", ":8080", fromPod)
	l.listen("udp4", localPod+":8080", fromPod)
	l.startRouter()
	l.edge = l.newEdge()
	t.Cleanup(func() { l.check(Cleanup("test")) })
	return l
}

func (l *lab) newEdge() *Edge {
	e := New(Config{Cluster: "test", Node: "n1", SetPorts: func(ctx context.Context, ports []relay.Port) {
		l.update(&router.Update{RelayPorts: append([]relay.Port{}, ports...)})
	}})
	e.SetPods(podWith(
		corev1.ContainerPort{HostPort: 53, Protocol: corev1.ProtocolUDP},
		corev1.ContainerPort{HostPort: 81, HostIP: "::1"},
		corev1.ContainerPort{HostPort: 82, HostIP: otherNodeIP},
	))
	return e
}

func (l *lab) check(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

// run runs a command whose arguments are separated by spaces.
func (l *lab) run(command string) string {
	l.Helper()
	args := strings.Fields(command)
	out, err := exec.Command(args[0], args[1:]...).CombinedOutput()
	if err != nil {
		l.Fatalf("%s: %v: %s", command, err, out)
	}
	return string(out)
}

func (l *lab) connectClient() {
	veth := &netlink.Veth{LinkAttrs: netlink.NewLinkAttrs(), PeerName: "eth0", PeerNamespace: netlink.NsFd(l.client)}
	veth.Name = "outer"
	l.check(netlink.LinkAdd(veth))
	l.Cleanup(func() { l.run("ip link del outer") })
	l.run("ip link set outer up")
	l.run("ip addr add " + nodeIP + "/64 dev outer nodad")
	l.run("ip addr add " + otherNodeIP + "/64 dev outer nodad")
	testhost.InNetNS(l, l.client, func() {
		l.run("ip link set eth0 up")
		l.run("ip addr add " + clientIP + "/64 dev eth0 nodad")
	})
}

// startRouter starts a router, which takes over from the last one.
func (l *lab) startRouter() {
	cfg := router.Config{
		Dir:       l.dir,
		Number:    len(l.routers) + 1,
		AccessLog: io.Discard,
		Log:       slog.New(slog.DiscardHandler),
		Relay:     relay.AddressFor("test"),
	}
	opened := make(chan struct{})
	cfg.OnRelayOpen = func() { close(opened) }
	var running sync.WaitGroup
	running.Go(func() { _ = router.Run(l.Context(), cfg) })
	l.Cleanup(running.Wait)
	select {
	case <-opened:
	case <-time.After(hangTimeout):
		l.Fatal("the relay has not opened its sockets")
	}
	l.routers = append(l.routers, router.NewClient(l.dir, cfg.Number))
	l.awaitStatus(cfg.Number, func(router.Status) bool { return true })
}

func (l *lab) awaitStatus(number int, isWanted func(router.Status) bool) {
	l.Helper()
	for deadline := time.Now().Add(hangTimeout); ; time.Sleep(5 * time.Millisecond) {
		status, err := l.routers[number-1].Status(l.Context())
		if err == nil && isWanted(status) {
			return
		}
		if time.Now().After(deadline) {
			l.Fatalf("router %d: %+v, %v", number, status, err)
		}
	}
}

func (l *lab) update(u *router.Update) {
	for _, r := range l.routers {
		_, err := r.Update(l.Context(), u)
		l.check(err)
	}
}

func (l *lab) apply() {
	l.Helper()
	l.check(l.edge.Apply(l.Context(), l.network, nodeproto.NetworkChange{Full: true}))
}

// listen starts a process on the node that replies to each message with its name and all but the first byte.
func (l *lab) listen(network, address, name string) io.Closer {
	l.Helper()
	if strings.HasPrefix(network, "udp") {
		conn, err := net.ListenPacket(network, address)
		l.check(err)
		l.Cleanup(func() { conn.Close() })
		go serveDatagrams(conn, name)
		return conn
	}
	listener, err := net.Listen(network, address)
	l.check(err)
	l.Cleanup(func() { listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go serveStream(conn, name)
		}
	}()
	return listener
}

func serveDatagrams(conn net.PacketConn, name string) {
	buffer := make([]byte, 1<<16)
	for n, from, err := conn.ReadFrom(buffer); err == nil; n, from, err = conn.ReadFrom(buffer) {
		_, _ = conn.WriteTo(append([]byte(name), buffer[1:n]...), from)
	}
}

func serveStream(conn net.Conn, name string) {
	defer conn.Close()
	for _, err := conn.Read(make([]byte, 1)); err == nil; _, err = conn.Read(make([]byte, 1)) {
		_, _ = io.WriteString(conn, name)
	}
}

// dial connects to a destination such as "tcp [::1]:80". The node itself is the client of ::1.
func (l *lab) dial(to string) (conn net.Conn, err error) {
	network, address, _ := strings.Cut(to, " ")
	dial := func() { conn, err = net.DialTimeout(network, address, hangTimeout) }
	if strings.HasPrefix(address, "[::1]") {
		dial()
	} else {
		testhost.InNetNS(l, l.client, dial)
	}
	if err == nil {
		l.Cleanup(func() { conn.Close() })
	}
	return conn, err
}

func ask(conn net.Conn, question string) string {
	_ = conn.SetDeadline(time.Now().Add(hangTimeout))
	if _, err := io.WriteString(conn, question); err != nil {
		return describe(err)
	}
	buffer := make([]byte, 1<<16)
	n, err := conn.Read(buffer)
	if err != nil {
		return describe(err)
	}
	return string(buffer[:n])
}

func describe(err error) string {
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return refused
	case errors.Is(err, syscall.ECONNRESET):
		return reset
	}
	return err.Error()
}

func (l *lab) expect(want string, destinations ...string) {
	l.Helper()
	for _, to := range destinations {
		got := ""
		if conn, err := l.dial(to); err != nil {
			got = describe(err)
		} else {
			got = ask(conn, "?")
		}
		if got != want {
			l.Errorf("%s: %s, want %s", to, got, want)
		}
	}
}

func at(network, address string, port int) string {
	return fmt.Sprintf("%s [%s]:%d", network, address, port)
}

var (
	balancerPort = at("tcp", nodeIP, 80)
	udpPort      = at("udp", nodeIP, 53)
	publicPorts  = []string{balancerPort, at("tcp", nodeIP, 30080), udpPort, at("udp", otherNodeIP, 53)}
)

func TestP17NothingOpensWithoutTheSetting(t *testing.T) {
	l := newLab(t)
	for _, isOn := range []bool{false, true, false} {
		l.network.Settings.IPv6 = isOn
		l.edge = l.newEdge() // an agent that was down when the setting changed must close the ports too
		l.apply()
		if isOn {
			l.expect(fromPod, publicPorts...)
			continue
		}
		l.expect(refused, publicPorts...)
		if tables := l.run("nft list tables"); tables != "" {
			t.Errorf("there is a table: %s", tables)
		}
	}
	l.edge.table = nil // an idle agent must not even look at it
	l.check(l.edge.Apply(t.Context(), l.network, nodeproto.NetworkChange{}))
}

func TestPortAtOneAddressIsClosedAtOthers(t *testing.T) {
	l := newLab(t)
	l.apply()
	l.expect(fromPod, at("tcp", "::1", 81), at("tcp", otherNodeIP, 82), at("udp", "::1", 53))
	l.expect(refused, at("tcp", nodeIP, 81), at("tcp", nodeIP, 82), at("tcp", nodeIP, 53))
	l.expect(refused, at("tcp", nodeIP, int(relay.AddressFor("test").Port())))
}

func TestRestrictedClientsReachNoPod(t *testing.T) {
	l := newLab(t)
	for ranges, want := range map[string]string{"0.0.0.0/0": refused, "fd01::/64": reset, "fd00::/64": fromPod} {
		l.network.Services[web].Spec.LoadBalancerSourceRanges = []string{ranges}
		l.apply()
		l.expect(want, balancerPort)
	}
	onlyPods := &[]nodeproto.PolicyRule{{EveryPod: true}}
	l.network.Policies[web] = &nodeproto.Policy{Pods: []string{localPod, remotePod}, Ingress: onlyPods}
	l.apply()
	l.expect(reset, at("tcp", nodeIP, 30080), at("tcp", otherNodeIP, 82))
	l.expect(fromPod, at("tcp", "::1", 81))
}

func TestLargeDatagramsAreRelayed(t *testing.T) {
	l := newLab(t)
	l.apply()
	conn, err := l.dial(udpPort)
	l.check(err)
	for _, size := range []int{0, 1, 20_000} {
		text := strings.Repeat("x", size)
		if got := ask(conn, "?"+text); got != fromPod+text {
			t.Errorf("%d bytes: the reply has %d: %.80s", size, len(got), got)
		}
	}
}

func TestLargeRepliesAdaptToANarrowPath(t *testing.T) {
	l := newLab(t)
	l.apply()
	far := testhost.NewNetNS(t)
	testhost.InNetNS(t, l.client, func() {
		veth := &netlink.Veth{LinkAttrs: netlink.NewLinkAttrs(), PeerName: "eth0", PeerNamespace: netlink.NsFd(far)}
		veth.Name, veth.MTU = "narrow", 1280
		l.check(netlink.LinkAdd(veth))
		l.run("ip link set narrow up")
		l.run("ip addr add fd01::1/64 dev narrow nodad")
		l.run("sysctl -qw net.ipv6.conf.all.forwarding=1")
	})
	testhost.InNetNS(t, far, func() {
		l.run("ip link set eth0 up")
		l.run("ip addr add fd01::7/64 dev eth0 nodad")
		l.run("ip route add fd00::/64 via fd01::1")
	})
	l.run("ip route add fd01::/64 via " + clientIP)
	l.client = far
	conn, err := l.dial(udpPort)
	l.check(err)
	question := []byte("?" + strings.Repeat("x", 1300))
	for deadline := time.Now().Add(hangTimeout); time.Now().Before(deadline); { // the first reply is lost
		_, err := conn.Write(question)
		l.check(errors.Join(err, conn.SetReadDeadline(time.Now().Add(time.Second))))
		if _, err := conn.Read(make([]byte, 1<<16)); err == nil {
			return
		}
	}
	t.Error("no reply arrives")
}

func TestPodWithAnEgressPolicyCannotUseTheRelay(t *testing.T) {
	l := newLab(t)
	const pod = "10.244.1.7"
	l.network.Peers["n1"] = nodeproto.Peer{Name: "n1", PodCIDR: "10.244.1.0/24"}
	address := podnet.IPv6Address("test", netip.MustParseAddr(pod)).String()
	testhost.InNetNS(t, l.client, func() {
		l.run("ip addr add " + address + " dev eth0 nodad")
		l.run("ip route add " + nodeIP + " dev eth0 src " + address)
	})
	l.run("ip route add " + address + " dev outer")
	l.apply()
	l.expect(fromPod, balancerPort)
	l.network.Policies[web] = &nodeproto.Policy{Pods: []string{pod}, Egress: &[]nodeproto.PolicyRule{}}
	l.apply()
	l.expect(refused, balancerPort)
}

func TestP12ProcessThatListensLaterGetsItsPort(t *testing.T) {
	l := newLab(t)
	l.apply()
	l.expect(fromPod, publicPorts...) // these connections and flows stay open
	for _, tc := range []struct{ network, address, to string }{
		{"tcp", "[::]:80", balancerPort},
		{"tcp6", "[::]:80", balancerPort},
		{"udp", "[::]:53", at("udp", "::1", 53)},
		{"udp6", "[" + nodeIP + "]:53", udpPort},
	} {
		process := l.listen(tc.network, tc.address, "process")
		l.expect("process", tc.to)
		l.check(process.Close())
		l.expect(fromPod, tc.to)
	}
	l.listen("tcp6", "["+nodeIP+"]:80", "process")
	l.expect(fromPod, at("tcp", otherNodeIP, 80))
	err := l.edge.Apply(t.Context(), l.network, nodeproto.NetworkChange{})
	if want := "port 80/TCP is not served at " + nodeIP; !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("the error is %v, want %s", err, want)
	}
}

func TestHostFirewallAppliesToEachPort(t *testing.T) {
	l := newLab(t)
	l.apply()
	l.run("nft add table ip6 host")
	defer l.run("nft delete table ip6 host")
	l.run("nft add chain ip6 host input { type filter hook input priority 0 ; }")
	l.run("nft add rule ip6 host input tcp dport 80 reject")
	l.expect(refused, balancerPort)
	l.expect(fromPod, at("tcp", nodeIP, 30080))
}

func TestDeletedRulesAreRestored(t *testing.T) {
	l := newLab(t)
	l.apply()
	before := l.run("nft --handle list ruleset")
	l.apply()
	if after := l.run("nft --handle list ruleset"); after != before {
		t.Errorf("rules that were in place were written again:\n%s", after)
	}
	for _, damage := range []string{"flush ruleset", "add table ip6 " + l.edge.table.name + " { flags dormant ; }"} {
		l.run("nft " + damage)
		l.check(l.edge.Apply(t.Context(), l.network, nodeproto.NetworkChange{}))
		l.expect(fromPod, publicPorts...)
	}
}

func TestP5ConnectionsSurviveNewAgentAndRouter(t *testing.T) {
	l := newLab(t)
	l.apply()
	stream, err := l.dial(balancerPort)
	l.check(err)
	flow, err := l.dial(udpPort)
	l.check(err)
	expectReplies := func(when string) {
		if got := ask(stream, "?") + ask(flow, "?"); got != fromPod+fromPod {
			t.Errorf("%s: %s", when, got)
		}
	}
	expectReplies("at first")
	l.update(&router.Update{Full: true}) // the first update of an agent that has not listed its Pods yet
	l.startRouter()
	l.awaitStatus(1, func(s router.Status) bool { return s.Draining && s.Connections == 1 })
	expectReplies("after the handover")
	l.expect(fromPod, publicPorts...)
	stream.Close()
	l.awaitStatus(1, func(s router.Status) bool { return s.Connections == 0 })
}

func TestP15FilteredBridgeIsReported(t *testing.T) {
	l := newLab(t)
	l.run("ip link add uplink type bridge")
	defer l.run("ip link del uplink")
	l.run("ip addr flush dev outer")
	l.run("ip link set outer master uplink")
	l.run("ip link set uplink up")
	l.run("ip addr add " + nodeIP + "/64 dev uplink nodad")
	l.run("ip -6 route add default via " + clientIP)
	l.run("sysctl -w net.bridge.bridge-nf-call-ip6tables=0")
	l.apply()
	l.expect(fromPod, balancerPort, udpPort)
	l.run("sysctl -w net.bridge.bridge-nf-call-ip6tables=1")
	l.expect(refused, balancerPort, udpPort)
	err := l.edge.Apply(t.Context(), l.network, nodeproto.NetworkChange{})
	if !strings.Contains(fmt.Sprint(err), "bridge uplink") {
		t.Errorf("the error is %v", err)
	}
}
