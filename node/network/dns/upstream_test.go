package dns

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/miekg/dns"

	"github.com/mainstay-cluster/mainstay/test/testport"
)

// fakeUpstream is a nameserver with canned responses.
type fakeUpstream struct {
	queries atomic.Int64
	port    uint16
}

// startFakeUpstream starts a fake at an address. If port is 0, it chooses one.
func startFakeUpstream(t testing.TB, address string, port uint16, say dns.HandlerFunc) *fakeUpstream {
	t.Helper()
	f := &fakeUpstream{port: port}
	if port == 0 {
		f.port = testport.ReserveWithUDP(t)
	}
	at := netip.AddrPortFrom(netip.MustParseAddr(address), f.port)
	l, err := listen(t.Context(), at)
	check(t, err)
	handler := dns.HandlerFunc(func(w dns.ResponseWriter, r *dns.Msg) {
		f.queries.Add(1)
		say(w, r)
	})
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	for _, s := range []*dns.Server{{PacketConn: l.udp, Handler: handler}, {Listener: l.tcp, Handler: handler}} {
		started := make(chan struct{})
		s.NotifyStartedFunc = func() { close(started) }
		serving.Go(func() { _ = s.ActivateAndServe() })
		<-started
		t.Cleanup(func() { check(t, s.Shutdown()) })
	}
	return f
}

// respondWith responds with records given in zone file syntax.
func respondWith(rcode int, records ...string) dns.HandlerFunc {
	return func(w dns.ResponseWriter, r *dns.Msg) {
		m := new(dns.Msg).SetRcode(r, rcode)
		for _, record := range records {
			rr, err := dns.NewRR(record)
			if err != nil {
				panic(err)
			}
			if rr.Header().Rrtype == dns.TypeSOA {
				m.Ns = append(m.Ns, rr)
			} else {
				m.Answer = append(m.Answer, rr)
			}
		}
		_ = w.WriteMsg(m)
	}
}

func neverRespond(dns.ResponseWriter, *dns.Msg) {}

const exampleRecord = "www.example.com. 60 IN A 192.0.2.1"

var exampleQuestion = question{name: "www.example.com.", qtype: dns.TypeA}

func upstreamOf(t testing.TB, port uint16, servers ...string) *upstream {
	u := newUpstream(resolvConf(t, servers...))
	u.port = port
	u.timeout = func(netip.Addr) time.Duration { return hangTimeout }
	return u
}

func (u *upstream) mustResolve(t testing.TB, q question) (lines []string, cached bool) {
	t.Helper()
	m, cached, err := u.resolve(t.Context(), q, netip.Addr{})
	check(t, err)
	return formatRecords(m.Answer), cached
}

func TestUpstreamMayBeIPv6(t *testing.T) {
	fake := startFakeUpstream(t, "::1", 0, respondWith(dns.RcodeSuccess, exampleRecord))
	if lines, _ := upstreamOf(t, fake.port, "::1").mustResolve(t, exampleQuestion); len(lines) != 1 {
		t.Errorf("got %q, want one record", lines)
	}
}

func TestUpstreamFailsOver(t *testing.T) {
	for name, first := range map[string]dns.HandlerFunc{
		"SERVFAIL":    respondWith(dns.RcodeServerFailure),
		"REFUSED":     respondWith(dns.RcodeRefused),
		"no response": neverRespond,
		"mismatched response": func(w dns.ResponseWriter, r *dns.Msg) {
			r.Question[0].Name = "www.example.org."
			respondWith(dns.RcodeSuccess, "www.example.org. 60 IN A 192.0.2.66")(w, r)
		},
	} {
		t.Run(name, func(t *testing.T) {
			good := startFakeUpstream(t, "127.77.10.2", 0, respondWith(dns.RcodeSuccess, exampleRecord))
			bad := startFakeUpstream(t, "127.77.10.1", good.port, first)
			u := upstreamOf(t, good.port, "127.77.10.1", "127.77.10.2")
			u.timeout = func(server netip.Addr) time.Duration {
				if name == "no response" && server.String() == "127.77.10.1" {
					return serverTimeout
				}
				return hangTimeout
			}
			if got, _ := u.mustResolve(t, exampleQuestion); len(got) != 1 || got[0] != "www.example.com. A 192.0.2.1" {
				t.Errorf("answer %v", got)
			}
			for end := time.Now().Add(hangTimeout); bad.queries.Load() == 0 && time.Now().Before(end); {
				time.Sleep(time.Millisecond)
			}
			before := bad.queries.Load()
			u.mustResolve(t, question{name: "www.example.com.", qtype: dns.TypeA, dnssec: true})
			if now := bad.queries.Load(); before == 0 || now != before {
				t.Errorf("the first server was asked %d times, then %d more", before, now-before)
			}
		})
	}
}

func TestUpstreamReportsAllFailures(t *testing.T) {
	f := startFakeUpstream(t, "127.77.11.1", 0, respondWith(dns.RcodeServerFailure))
	u := upstreamOf(t, f.port, "127.77.11.1", "127.77.11.2")
	_, _, err := u.resolve(t.Context(), exampleQuestion, netip.Addr{})
	for _, want := range []string{"127.77.11.1: SERVFAIL", "refused"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want one with %q", err, want)
		}
	}
	f = startFakeUpstream(t, "127.77.11.3", f.port, respondWith(dns.RcodeSuccess, exampleRecord))
	u = upstreamOf(t, f.port, "127.77.11.3")
	_, _, err = u.resolve(t.Context(), exampleQuestion, netip.MustParseAddr("127.77.11.3"))
	if err == nil || f.queries.Load() > 0 {
		t.Errorf("the server's own address was asked (%v)", err)
	}
}

func TestUpstreamRetriesOverTCP(t *testing.T) {
	f := startFakeUpstream(t, "127.77.12.1", 0, func(w dns.ResponseWriter, r *dns.Msg) {
		if _, udp := w.RemoteAddr().(*net.UDPAddr); udp {
			m := new(dns.Msg).SetReply(r)
			m.Truncated = true
			_ = w.WriteMsg(m)
			return
		}
		respondWith(dns.RcodeSuccess, exampleRecord)(w, r)
	})
	if got, _ := upstreamOf(t, f.port, "127.77.12.1").mustResolve(t, exampleQuestion); len(got) != 1 {
		t.Errorf("answer %v", got)
	}
}

func TestUpstreamWithoutEDNS0(t *testing.T) {
	f := startFakeUpstream(t, "127.77.15.1", 0, func(w dns.ResponseWriter, r *dns.Msg) {
		if r.IsEdns0() != nil {
			respondWith(dns.RcodeFormatError)(w, r)
			return
		}
		respondWith(dns.RcodeSuccess, exampleRecord)(w, r)
	})
	if got, _ := upstreamOf(t, f.port, "127.77.15.1").mustResolve(t, exampleQuestion); len(got) != 1 {
		t.Errorf("answer %v", got)
	}
}

func TestUpstreamCoalescesQueries(t *testing.T) {
	release := make(chan struct{})
	f := startFakeUpstream(t, "127.77.13.1", 0, func(w dns.ResponseWriter, r *dns.Msg) {
		<-release
		respondWith(dns.RcodeSuccess, exampleRecord)(w, r)
	})
	u := upstreamOf(t, f.port, "127.77.13.1")
	var clients sync.WaitGroup
	for range 10 {
		clients.Go(func() {
			if got, _ := u.mustResolve(t, exampleQuestion); len(got) != 1 {
				t.Errorf("answer %v", got)
			}
		})
	}
	for len(u.inFlight) < 10 {
		time.Sleep(time.Millisecond)
	}
	close(release)
	clients.Wait()
	if _, cached := u.mustResolve(t, exampleQuestion); !cached {
		t.Error("the answer was not cached")
	}
	if n := f.queries.Load(); n != 1 {
		t.Errorf("asked %d times", n)
	}
}

func TestExternalNamesAreResolvedUpstream(t *testing.T) {
	f := startFakeUpstream(t, "127.77.14.1", 0, func(w dns.ResponseWriter, r *dns.Msg) {
		if r.Question[0].Name != "www.example.com." || !r.RecursionDesired {
			respondWith(dns.RcodeNameError)(w, r)
			return
		}
		const alias = "www.example.com. 60 IN CNAME host.example.com."
		respondWith(dns.RcodeSuccess, alias, "host.example.com. 60 IN A 192.0.2.1")(w, r)
	})
	s := New(Config{Node: "me", ResolvConf: resolvConf(t, "127.77.14.1"), Log: slog.New(slog.DiscardHandler)})
	s.upstream = upstreamOf(t, f.port, "127.77.14.1")
	s.table.Store(tableOf(exampleNetwork()))
	m, from := s.respond(context.Background(), query("A", "out.default.svc.cluster.local."), netip.Addr{})
	want := []string{
		"host.example.com. A 192.0.2.1",
		"out.default.svc.cluster.local. CNAME www.example.com.",
		"www.example.com. CNAME host.example.com.",
	}
	if diff := cmp.Diff(want, formatRecords(m.Answer)); diff != "" || from != fromCluster {
		t.Errorf("from %s (-want +got):\n%s", from, diff)
	}
	m, from = s.respond(context.Background(), query("A", "absent.example.com."), netip.Addr{})
	if m.Rcode != dns.RcodeNameError || from != fromUpstream {
		t.Errorf("from %s: %v", from, m)
	}
}
