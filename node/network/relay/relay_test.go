package relay

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/test/testport"
)

var (
	anyIPv6 = Clients{{Prefix: netip.MustParsePrefix("::/0")}}
	office  = Clients{{
		Prefix: netip.MustParsePrefix("2001:db8::/32"),
		Except: []netip.Prefix{netip.MustParsePrefix("2001:db8:bad::/48")},
	}}
	first, second = netip.MustParseAddrPort("127.0.0.2:9"), netip.MustParseAddrPort("127.0.0.3:9")
)

func newRelay() *Relay { return New(slog.New(slog.DiscardHandler)) }

func TestClientNeedsPermissionOfPortAndTarget(t *testing.T) {
	for name, tc := range map[string]struct {
		port, target Clients
		client       string
		want         bool
	}{
		"both admit it":       {office, office, "2001:db8::1", true},
		"the port does not":   {office, anyIPv6, "2001:db9::1", false},
		"the target does not": {anyIPv6, office, "2001:db9::1", false},
		"an exception":        {anyIPv6, office, "2001:db8:bad::1", false},
		"an empty list":       {anyIPv6, nil, "2001:db8::1", false},
	} {
		p := Port{Clients: tc.port, Targets: []Target{{Address: first, Clients: tc.target}}}
		if _, got := p.choose(netip.MustParseAddr(tc.client)); got != tc.want {
			t.Errorf("%s: admitted: %t", name, got)
		}
	}
}

func TestStickyPortKeepsEachClientsTarget(t *testing.T) {
	p := Port{Clients: anyIPv6, Sticky: true, Targets: []Target{{first, anyIPv6}, {second, anyIPv6}}}
	used := map[netip.AddrPort]bool{}
	client := netip.MustParseAddr("2001:db8::")
	for range 64 {
		client = client.Next()
		target, _ := p.choose(client)
		if again, _ := p.choose(client); again != target {
			t.Fatalf("%s got %s and then %s", client, target, again)
		}
		used[target] = true
	}
	if len(used) != 2 {
		t.Errorf("only %v is used", used)
	}
}

func TestQuotaBoundsEachSubnetAndAllClients(t *testing.T) {
	q := newRelay().connections
	acquired := func(client string) (count int) {
		address := netip.MustParseAddr(client)
		for range maxOpen {
			address = address.Next()
			if q.acquire(address) {
				count++
			}
		}
		return count
	}
	if got := acquired("2001:db8::"); got != maxOpenPerClient {
		t.Errorf("one /64 got %d", got)
	}
	if got := acquired("64:ff9b::"); got != maxOpen-maxOpenPerClient {
		t.Errorf("translated IPv4 clients got %d, want the rest", got)
	}
	q.release(netip.MustParseAddr("2001:db8::1"))
	if got := acquired("2001:db8::"); got != 1 {
		t.Errorf("after one release, the /64 got %d", got)
	}
}

func TestConnectionsOverTheLimitAreReset(t *testing.T) {
	r := newRelay()
	r.connections.max = 1
	listener := testport.Listen(t)
	port := addressOf(listener.Addr()).Port()
	target := netip.AddrPortFrom(first.Addr(), uint16(startEchoServer(t, first.Addr().String())))
	r.SetPorts(loopbackPorts(map[uint16]netip.AddrPort{port: target}))
	ctx, stop := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	serving.Go(func() { r.serveTCP(ctx, listener.(*net.TCPListener)) })
	defer func() { stop(); listener.Close(); serving.Wait() }()

	held, err := net.Dial("tcp4", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	// Connections are handled concurrently, so the next one could otherwise take the only slot.
	eventually(t, "the first connection is counted", func() error {
		if r.Connections() == 0 {
			return errors.New("none is open")
		}
		return nil
	})
	if got, _ := roundTrip(int32(port), "x"); got != "" {
		t.Errorf("a second connection got %q", got)
	}
	held.Close()
	eventually(t, "the next client is served", func() error {
		if got, _ := roundTrip(int32(port), "x"); got == "" {
			return io.EOF
		}
		return nil
	})
}

func TestResetIsPassedOn(t *testing.T) {
	frontend, backend := testport.Listen(t), testport.Listen(t)
	accept := func(l net.Listener) *net.TCPConn {
		conn, err := l.(*net.TCPListener).AcceptTCP()
		if err != nil {
			t.Fatal(err)
		}
		return conn
	}
	client, err := net.Dial("tcp4", frontend.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	accepted := accept(frontend)
	var relaying sync.WaitGroup
	defer relaying.Wait()
	relaying.Go(func() { Connect(t.Context(), accepted, dialTimeout, backend.Addr().String()) })
	server := accept(backend)
	_, writeErr := server.Write([]byte("?"))
	_, readErr := client.Read(make([]byte, 1)) // so the relay is past its dial
	if err := errors.Join(writeErr, readErr); err != nil {
		t.Error(err)
	}
	reset(server)
	if _, err := io.ReadAll(client); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the client's read ends with %v, want a reset", err)
	}
}

func udpPort(targets ...Target) []Port {
	return []Port{{Frontend: Frontend{Protocol: corev1.ProtocolUDP, Number: 53}, Clients: anyIPv6, Targets: targets}}
}

func (r *Relay) flowFrom(client string) *flow {
	key := flowKey{client: netip.MustParseAddrPort(client), to: netip.MustParseAddrPort("[2001:db8::53]:53")}
	f, _ := r.flows.flowFor(key, &r.ports)
	return f
}

func TestFlowEndsWhenItWouldNoLongerBeAccepted(t *testing.T) {
	const client = "[2001:db9::1]:1000"
	r := newRelay()
	r.SetPorts(udpPort(Target{first, anyIPv6}))
	f := r.flowFrom(client)
	r.SetPorts(udpPort(Target{first, anyIPv6}, Target{second, anyIPv6}))
	if r.flowFrom(client) != f {
		t.Error("a new target has ended the flow")
	}
	r.SetPorts(udpPort(Target{second, anyIPv6}))
	if got := r.flowFrom(client).target; got != second {
		t.Errorf("the flow still goes to %s", got)
	}
	r.SetPorts(udpPort(Target{second, office}))
	if r.flowFrom(client) != nil {
		t.Error("the flow has outlived its permission")
	}
}

func TestFlowsAreBoundedAndExpire(t *testing.T) {
	r := newRelay()
	defer r.SetPorts(nil)
	r.flows.quota.max = 1
	r.flows.queryTimeout = time.Millisecond
	r.SetPorts(udpPort(Target{first, anyIPv6}))
	f := r.flowFrom("[2001:db8::1]:1000")
	if r.flowFrom("[2001:db8::1]:1001") != nil {
		t.Error("a flow over the limit is accepted")
	}
	r.flows.keepAlive(f)
	r.flows.relayReplies(f, nil) // returns when the flow has expired
	if r.flowFrom("[2001:db8::1]:1001") == nil {
		t.Error("an expired flow still counts")
	}
}
