package dns

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/test/testport"
)

// listenerWithQueuedQueries returns a listener with queries that it has not read yet, one from each client. clients is
// the number of clients for each protocol.
func listenerWithQueuedQueries(t *testing.T, address string, clients int) (l *listener, udp, tcp []*dns.Conn) {
	t.Helper()
	l, err := listen(t.Context(), netip.MustParseAddrPort(address))
	check(t, err)
	for range clients {
		for _, network := range []string{"udp", "tcp"} {
			raw, err := net.Dial(network, address)
			check(t, err)
			t.Cleanup(func() { raw.Close() })
			conn := &dns.Conn{Conn: raw}
			check(t, conn.WriteMsg(query("A", "web.shop.svc.cluster.local.")))
			if network == "udp" {
				udp = append(udp, conn)
			} else {
				check(t, raw.(*net.TCPConn).CloseWrite()) // an idle connection would use up the grace period
				tcp = append(tcp, conn)
			}
		}
	}
	return l, udp, tcp
}

func TestShutdownServesQueuedQueries(t *testing.T) {
	s := New(Config{Node: "me", ResolvConf: noServers(t), Log: slog.New(slog.DiscardHandler)})
	check(t, s.Apply(t.Context(), exampleNetwork(), nodeproto.NetworkChange{Full: true}))
	address := fmt.Sprintf("127.77.6.1:%d", testport.ReserveWithUDP(t))
	l, udp, tcp := listenerWithQueuedQueries(t, address, 100)
	l.responseGrace = hangTimeout
	l.readGrace = hangTimeout
	ended, end := context.WithCancel(t.Context())
	end()
	check(t, l.run(ended, s, nil))
	for protocol, conns := range map[string][]*dns.Conn{"udp": udp, "tcp": tcp} {
		for i, conn := range conns {
			check(t, conn.SetReadDeadline(time.Now().Add(hangTimeout)))
			if m, err := conn.ReadMsg(); err != nil || len(m.Answer) != 1 {
				t.Fatalf("%s: question %d of %d: %v, %v", protocol, i, len(conns), m, err)
			}
		}
	}
}

// Each query must be served or refused. Otherwise clients would wait for seconds.
func TestRestartLosesNoQueries(t *testing.T) {
	s := New(Config{
		Node:       "me",
		ResolvConf: noServers(t),
		Port:       testport.ReserveWithUDP(t),
		Log:        slog.New(slog.DiscardHandler),
	})
	n := exampleNetwork()
	n.Peers["me"] = nodeproto.Peer{Name: "me", PodCIDR: "127.77.7.0/24"}
	check(t, s.Apply(t.Context(), n, nodeproto.NetworkChange{Full: true}))
	address := fmt.Sprintf("127.77.7.1:%d", s.config.Port)
	asking, enough := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	var refused atomic.Int64
	answered := make(chan struct{})
	for range 16 {
		clients.Go(func() {
			client := &dns.Client{Timeout: hangTimeout}
			for asking.Err() == nil {
				_, _, err := client.Exchange(query("A", "web.shop.svc.cluster.local."), address)
				switch {
				case err == nil:
					select {
					case answered <- struct{}{}:
					default:
					}
				case errors.Is(err, syscall.ECONNREFUSED):
					refused.Add(1)
				default:
					t.Error(err)
				}
			}
		})
	}
	for range 20 {
		ctx, stop := context.WithCancel(t.Context())
		go func() {
			defer stop()
			for range 100 {
				<-answered
			}
		}()
		check(t, s.Run(ctx))
	}
	enough()
	clients.Wait()
	if refused.Load() == 0 {
		t.Error("no question was refused, so there was always a server and this test proves nothing")
	}
}
