package router

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"net/netip"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/test/testport"
)

var loopbackRange = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}

// getAfterHeader sends a request that claims another client, after a header of the PROXY protocol.
func (s *testRouter) getAfterHeader(header string) string {
	s.t.Helper()
	conn, err := net.Dial("tcp", s.address)
	if err != nil {
		s.t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(testTimeout))
	const request = "POST / HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: 198.51.100.9\r\n\r\n"
	_, _ = io.WriteString(conn, header+request) // an error shows in the response
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil || resp.StatusCode != http.StatusOK {
		return "rejected"
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return string(body)
}

func TestProxyProtocolIsTakenOnlyFromTrustedProxies(t *testing.T) {
	const (
		version1  = "PROXY TCP4 192.0.2.7 192.0.2.1 40000 80\r\n"
		signature = "\r\n\r\n\x00\r\nQUIT\n"
		version2  = signature + "\x21\x11\x00\x0c" + "\xc0\x00\x02\x07" + "\xc0\x00\x02\x01" + "\x9c\x40\x00\x50"
	)
	for name, tc := range map[string]struct {
		trusted      []netip.Prefix
		header, want string
	}{
		"version 1":            {loopbackRange, version1, "192.0.2.7"},
		"version 2":            {loopbackRange, version2, "192.0.2.7"},
		"a client with IPv6":   {loopbackRange, "PROXY TCP6 2001:db8::7 2001:db8::1 40000 80\r\n", "2001:db8::7"},
		"the proxy itself":     {loopbackRange, signature + "\x20\x00\x00\x00", "198.51.100.9, 127.0.0.1"},
		"no header":            {loopbackRange, "", "198.51.100.9, 127.0.0.1"},
		"a malformed header":   {loopbackRange, "PROXY TCP4 nonsense\r\n", "rejected"},
		"the client's header":  {loopbackRange, version1 + version1, "rejected"},
		"version 1, untrusted": {nil, version1, "rejected"},
		"version 2, untrusted": {nil, version2, "rejected"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestRouter(t)
			backend := startBackend(t, func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.WriteString(w, r.Header.Get("X-Forwarded-For"))
			})
			s.Apply(&Update{
				Hosts:    []ingress.Host{s.host("a", prefixRule("web", "/"))},
				Services: []Service{serviceAt("web", backend)},
				Settings: &Settings{TrustedProxies: tc.trusted},
			})
			if got := s.getAfterHeader(tc.header); got != tc.want {
				t.Errorf("X-Forwarded-For is %q, want %q", got, tc.want)
			}
		})
	}
}

func TestReadinessFailsWhileTheNodeDrains(t *testing.T) {
	s := newTestRouter(t)
	s.Apply(&Update{Hosts: []ingress.Host{s.host("a", prefixRule("web", "/"))}, Services: namedServices(t, "web")})
	if got := s.get("any" + readyPath); got.code != http.StatusOK || s.Status().HasLoadBalancer {
		t.Errorf("a stranger gets %s, and the status is %+v", got.summary(), s.Status())
	}
	s.Apply(&Update{Settings: &Settings{TrustedProxies: loopbackRange, NodeDraining: true}})
	if got := s.get("a" + readyPath); got.code != http.StatusServiceUnavailable || !s.Status().HasLoadBalancer {
		t.Errorf("a trusted proxy gets %s, and the status is %+v", got.summary(), s.Status())
	}
	if got := s.get("a/").summary(); got != "200 web" {
		t.Errorf("a client gets %s", got)
	}
}

func TestP15StaleRouterIsReadyOnlyWhileItsBackendsRespond(t *testing.T) {
	alive, gone := startTextBackend(t, "web"), testport.Reserve(t)
	for name, tc := range map[string]struct {
		lost      string
		endpoints []netip.AddrPort
		want      int
	}{
		"current routes":       {"", []netip.AddrPort{gone}, http.StatusOK},
		"one endpoint is left": {"servers", []netip.AddrPort{gone, alive}, http.StatusOK},
		"a stopped service":    {"servers", nil, http.StatusOK},
		"without servers":      {"servers", []netip.AddrPort{gone}, http.StatusServiceUnavailable},
		"without an agent":     {"agent", []netip.AddrPort{gone}, http.StatusServiceUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestRouter(t)
			s.Apply(&Update{
				Hosts:    []ingress.Host{s.host("a", prefixRule("web", "/"))},
				Services: []Service{serviceAt("web", tc.endpoints...), serviceAt("unrouted", gone)},
				Settings: &Settings{HasLostServers: tc.lost == "servers"},
			})
			if tc.lost == "agent" {
				old := *s.table.Load()
				old.updatedAt = old.updatedAt.Add(-2 * maxUpdateInterval)
				s.table.Store(&old)
			}
			s.probeBackends(t.Context())
			if got := s.get("any" + readyPath); got.code != tc.want {
				t.Errorf("got %s, want %d", got.summary(), tc.want)
			}
			s.Apply(&Update{Settings: &Settings{}})
			if got := s.get("any" + readyPath); got.code != http.StatusOK {
				t.Errorf("with current routes again: %s", got.summary())
			}
		})
	}
}
