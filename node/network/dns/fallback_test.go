package dns

import (
	"context"
	"crypto/rand"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/test/testport"
)

const (
	fallbackFlag   = "--fallback"
	olderAgentFlag = "--older-agent"
	// The agent and the fallback server have different addresses for the name that tests query.
	fromAgent    = "10.96.0.2"
	fromFallback = "10.96.0.3"
)

// TestMain also plays the other processes of a host. Tests notice if those fail.
func TestMain(m *testing.M) {
	switch {
	case slices.Contains(os.Args, fallbackFlag):
		s := New(Config{Node: "me", Fallback: fallbackOf(os.Args[2]), Log: slog.New(slog.DiscardHandler)})
		_ = s.Apply(context.Background(), networkWithWeb(fromFallback), nodeproto.NetworkChange{Full: true})
		_ = s.RunFallback(context.Background())
	case slices.Contains(os.Args, olderAgentFlag):
		if lock, err := net.Listen("unix", fallbackOf(os.Args[2]).AgentLock); err == nil {
			defer lock.Close()
			time.Sleep(hangTimeout)
		}
	default:
		m.Run()
	}
}

func fallbackOf(cluster string) *Fallback {
	return &Fallback{Cluster: cluster, Args: []string{fallbackFlag, cluster}, AgentLock: "@lock-" + cluster}
}

func networkWithWeb(address string) *nodeproto.Network {
	n := nodeproto.NewNetwork()
	n.Peers["me"] = nodeproto.Peer{Name: "me", PodCIDR: "127.77.16.0/24"}
	put(n, serviceOf("shop", "web", address))
	return n
}

// fallbackHost runs one agent's DNS server after the other.
type fallbackHost struct {
	fallback *Fallback
	address  netip.AddrPort
}

func newFallbackHost(t *testing.T) *fallbackHost {
	h := &fallbackHost{
		fallback: fallbackOf(rand.Text()),
		address:  netip.AddrPortFrom(netip.MustParseAddr("127.77.16.1"), testport.ReserveWithUDP(t)),
	}
	t.Cleanup(func() { check(t, StopFallback(context.Background(), h.fallback.Cluster)) })
	return h
}

// runAgent serves until the agent has responded, and then until the fallback server has.
func (h *fallbackHost) runAgent(t *testing.T) {
	s := New(Config{Node: "me", Port: h.address.Port(), Fallback: h.fallback, Log: slog.New(slog.DiscardHandler)})
	check(t, s.Apply(t.Context(), networkWithWeb(fromAgent), nodeproto.NetworkChange{Full: true}))
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	h.await(t, fromAgent)
	stop()
	check(t, <-ended)
	h.await(t, fromFallback)
}

func (h *fallbackHost) await(t *testing.T, want string) {
	t.Helper()
	const name = "web.shop.svc.cluster.local."
	for _, network := range []string{"udp", "tcp"} {
		waitUntil(t, "the response is "+want, func() bool {
			m := exchange(t, network, h.address.String(), query("A", name))
			return slices.Equal(formatRecords(m.Answer), []string{name + " A " + want})
		})
	}
}

func (h *fallbackHost) isPortFree() bool {
	conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(h.address))
	if err == nil {
		conn.Close()
	}
	return err == nil
}

func waitUntil(t *testing.T, what string, isDone func() bool) {
	t.Helper()
	for end := time.Now().Add(hangTimeout); !isDone(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("not within %s: %s", hangTimeout, what)
		}
	}
}

func TestP5FallbackServesEveryQueryBetweenAgents(t *testing.T) {
	h := newFallbackHost(t)
	h.runAgent(t)
	asking, enough := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer enough()
	for range 4 {
		clients.Go(func() {
			client := &dns.Client{Timeout: hangTimeout}
			for asking.Err() == nil {
				m, _, err := client.Exchange(query("A", "web.shop.svc.cluster.local."), h.address.String())
				if err != nil || len(m.Answer) != 1 {
					t.Errorf("%v, %v", m, err)
					return
				}
			}
		})
	}
	for range 3 {
		h.runAgent(t)
	}
}

func TestP12StopFallbackFreesThePort(t *testing.T) {
	h := newFallbackHost(t)
	h.runAgent(t)
	check(t, StopFallback(t.Context(), h.fallback.Cluster))
	if !h.isPortFree() {
		t.Error("the port is still in use")
	}
}

// After a downgrade, the agent takes its lock and waits for the port.
func TestFallbackYieldsToAnOlderAgent(t *testing.T) {
	h := newFallbackHost(t)
	h.runAgent(t)
	agent := exec.CommandContext(t.Context(), "/proc/self/exe", olderAgentFlag, h.fallback.Cluster)
	check(t, agent.Start())
	t.Cleanup(func() { _ = agent.Wait() }) // it is killed
	waitUntil(t, "the port is free", h.isPortFree)
}

// The cleanup of an older version removes the address, but does not know the fallback server.
func TestFallbackExitsWithoutItsAddress(t *testing.T) {
	f := fallbackOf(rand.Text())
	handover, err := net.ListenUnix("unix", &net.UnixAddr{Name: handoverSocket(f.Cluster)})
	check(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
	defer cancel()
	if f.awaitSuccessor(ctx, handover, netip.MustParseAddr("192.0.2.1")) != nil || ctx.Err() != nil {
		t.Error("it has kept waiting")
	}
}
