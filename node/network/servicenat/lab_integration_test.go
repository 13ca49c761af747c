//go:build integration

package servicenat

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// lab is a node with two Pods, routed as node/network/podnet does it, and a client outside the cluster. Each has its
// own network namespace. The node has no default route.
type lab struct {
	t                      testing.TB
	node, client, one, two netns.NsHandle
	proxy                  *Proxy
	network                *nodeproto.Network
	dialTimeout            time.Duration // timeout for connecting
}

const (
	// timeout is how long to wait for a reply that must come, however busy the host is.
	timeout = 2 * time.Minute
	// noReplyTimeout is how long to wait where no reply may come.
	noReplyTimeout = 2 * time.Second
)

var web = types.NamespacedName{Namespace: "default", Name: "web"}

func newLab(t testing.TB) *lab {
	t.Helper()
	w := &lab{t: t, network: nodeproto.NewNetwork(), dialTimeout: timeout}
	for _, ns := range []*netns.NsHandle{&w.node, &w.client, &w.one, &w.two} {
		*ns = testhost.NewNetNS(t)
	}
	check(t, w.handle(w.node).LinkAdd(&netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "gate0"}}))
	w.address(w.node, "gate0", gatewayIP+"/32")
	w.join(w.client, "outer")
	w.address(w.client, "eth0", clientIP+"/24")
	w.address(w.node, "outer", nodeIP+"/24")
	w.route(w.client, "0.0.0.0/0", "eth0", nodeIP)
	for ip, ns := range map[string]netns.NsHandle{oneIP: w.one, twoIP: w.two} {
		end := "pod" + ip[len(ip)-1:]
		w.join(ns, end)
		w.address(ns, "eth0", ip+"/32")
		w.route(ns, "0.0.0.0/0", "eth0", gatewayIP)
		w.address(w.node, end, gatewayIP+"/32") // so that it answers ARP requests for the gateway
		w.route(w.node, ip+"/32", end, "")
	}
	w.in(w.node, func() { check(t, os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0o644)) })
	w.proxy = New(Config{
		Cluster:  "test",
		Node:     "n1",
		Pods:     netip.MustParsePrefix("10.244.0.0/16"),
		Services: netip.MustParsePrefix("10.96.0.0/16"),
		Bridge:   "gate0",
		Log:      slog.New(slog.DiscardHandler),
	})
	return w
}

func (w *lab) handle(ns netns.NsHandle) *netlink.Handle {
	w.t.Helper()
	h, err := netlink.NewHandleAt(ns)
	check(w.t, err)
	w.t.Cleanup(h.Close)
	return h
}

// join connects ns to the node.
func (w *lab) join(ns netns.NsHandle, name string) {
	w.t.Helper()
	attrs := netlink.NewLinkAttrs()
	attrs.Name = name
	veth := &netlink.Veth{LinkAttrs: attrs, PeerName: "eth0", PeerNamespace: netlink.NsFd(ns)}
	check(w.t, w.handle(w.node).LinkAdd(veth))
}

// address sets an interface up and gives it an address.
func (w *lab) address(ns netns.NsHandle, name, prefix string) {
	w.t.Helper()
	h := w.handle(ns)
	for _, name := range []string{"lo", name} {
		l, err := h.LinkByName(name)
		check(w.t, err)
		check(w.t, h.LinkSetUp(l))
	}
	l, err := h.LinkByName(name)
	check(w.t, err)
	address, err := netlink.ParseAddr(prefix)
	check(w.t, err)
	check(w.t, h.AddrAdd(l, address))
}

func (w *lab) route(ns netns.NsHandle, to, device, via string) {
	w.t.Helper()
	h := w.handle(ns)
	l, err := h.LinkByName(device)
	check(w.t, err)
	_, dst, err := net.ParseCIDR(to)
	check(w.t, err)
	r := &netlink.Route{Dst: dst, LinkIndex: l.Attrs().Index, Scope: netlink.SCOPE_LINK}
	if via != "" {
		r.Gw = net.ParseIP(via)
		r.Scope = netlink.SCOPE_UNIVERSE
		r.Flags = int(netlink.FLAG_ONLINK)
	}
	check(w.t, h.RouteAdd(r))
}

func (w *lab) in(ns netns.NsHandle, fn func()) {
	w.t.Helper()
	testhost.InNetNS(w.t, ns, fn)
}

// apply replaces the Service "web" and its endpoints, and calls the proxy.
func (w *lab) apply(svc *corev1.Service, endpoints ...discoveryv1.Endpoint) {
	w.t.Helper()
	w.network.Services[web] = svc
	w.network.Slices[web] = map[string]*discoveryv1.EndpointSlice{"web-1": sliceOf(svc, endpoints...)}
	w.applyChange(nodeproto.NetworkChange{Services: []types.NamespacedName{web}})
}

func (w *lab) applyChange(c nodeproto.NetworkChange) {
	w.t.Helper()
	w.in(w.node, func() { check(w.t, w.proxy.Apply(context.Background(), w.network, c)) })
}

// serve replies to each line with the server's name and the client's address, by TCP and UDP.
func (w *lab) serve(ns netns.NsHandle, name string) {
	w.t.Helper()
	var listener net.Listener
	var packets net.PacketConn
	w.in(ns, func() {
		var err error
		listener, err = net.Listen("tcp4", "0.0.0.0:8080")
		check(w.t, err)
		packets, err = net.ListenPacket("udp4", "0.0.0.0:8080")
		check(w.t, err)
	})
	w.t.Cleanup(func() { listener.Close(); packets.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go serveConn(conn, name)
		}
	}()
	go func() {
		buf := make([]byte, 64)
		for {
			_, from, err := packets.ReadFrom(buf)
			if err != nil {
				return
			}
			fmt.Fprintf(packetWriter{packets, from}, "%s %s\n", name, from.(*net.UDPAddr).IP)
		}
	}()
}

type packetWriter struct {
	net.PacketConn
	to net.Addr
}

func (w packetWriter) Write(p []byte) (int, error) { return w.WriteTo(p, w.to) }

func serveConn(conn net.Conn, name string) {
	defer conn.Close()
	lines := bufio.NewScanner(conn)
	for lines.Scan() {
		fmt.Fprintf(conn, "%s %s\n", name, conn.RemoteAddr().(*net.TCPAddr).IP)
	}
}

// dial connects from a namespace.
func (w *lab) dial(ns netns.NsHandle, network, address string) (conn net.Conn, err error) {
	w.in(ns, func() { conn, err = net.DialTimeout(network, address, w.dialTimeout) })
	if err == nil {
		w.t.Cleanup(func() { conn.Close() })
	}
	return conn, err
}

// queryConn sends a line and returns the name of the server that answered and the client's address as that server sees
// it, or the text of the error.
func queryConn(conn net.Conn) string {
	conn.SetDeadline(time.Now().Add(timeout))
	if _, err := fmt.Fprintln(conn, "who"); err != nil {
		return err.Error()
	}
	line, err := bufio.NewReader(conn).ReadString('\n')
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(line)
}

// request connects and asks.
func (w *lab) request(ns netns.NsHandle, network, address string) string {
	w.t.Helper()
	conn, err := w.dial(ns, network, address)
	if err != nil {
		return err.Error()
	}
	defer conn.Close()
	return queryConn(conn)
}

// requestBriefly is like request but waits only a short time for a reply.
func (w *lab) requestBriefly(ns netns.NsHandle, network, address string) string {
	w.t.Helper()
	w.dialTimeout = noReplyTimeout
	defer func() { w.dialTimeout = timeout }()
	return w.request(ns, network, address)
}
