package router

import (
	"context"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/test/testport"
)

// testTimeout only guards against hangs.
const testTimeout = 2 * time.Minute

// testRouter is a Router that serves one port of loopback.
type testRouter struct {
	*Router
	t       *testing.T
	port    int32
	address string // host:port
}

func newTestRouter(t *testing.T) *testRouter {
	t.Helper()
	listener := testport.Listen(t)
	s := &testRouter{
		Router: New(Config{
			Dir:       t.TempDir(),
			Number:    1,
			Address:   netip.MustParseAddr("127.0.0.1"),
			AccessLog: io.Discard,
			Log:       slog.New(slog.DiscardHandler),
		}),
		t:       t,
		port:    portOf(listener),
		address: listener.Addr().String(),
	}
	s.listeners.inherited[s.port] = listener // so no other test takes the port in between
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	var g errgroup.Group
	g.Go(func() error { return s.listeners.run(ctx) })
	t.Cleanup(func() {
		cancel()
		_ = g.Wait()
	})
	return s
}

// Apply is Router.Apply with a long connect timeout.
func (s *testRouter) Apply(u *Update) Status { return s.Router.Apply(withLongConnectTimeout(u)) }

// withLongConnectTimeout replaces the default connect timeout in all rules of u, since a busy machine can exceed it.
func withLongConnectTimeout(u *Update) *Update {
	for _, host := range u.Hosts {
		for i := range host.Rules {
			if timeouts := &host.Rules[i].Timeouts; timeouts.Connect == 0 {
				timeouts.Connect = testTimeout
			}
		}
	}
	return u
}

func portOf(l net.Listener) int32 { return int32(l.Addr().(*net.TCPAddr).Port) }

// host returns a Host of the test router's port.
func (s *testRouter) host(name string, rules ...ingress.Rule) ingress.Host {
	return ingress.Host{Name: name, Port: s.port, Rules: rules}
}

// prefixRule returns a rule that routes a path prefix to a Service.
func prefixRule(service, prefix string) ingress.Rule {
	return ingress.Rule{
		Origin:   ingress.RouteRef{Kind: "Ingress", Namespace: "default", Name: "web"},
		Match:    ingress.Match{Path: ingress.Path{Type: ingress.Prefix, Value: prefix}},
		Backends: []ingress.Backend{{Namespace: "default", Service: service, Port: 80, Weight: 1}},
	}
}

// serviceAt returns a Service with endpoints.
func serviceAt(name string, endpoints ...netip.AddrPort) Service {
	return Service{
		ServiceName: ServiceName{Namespace: "default", Name: name},
		Ports:       []Port{{Number: 80, Endpoints: endpoints}},
	}
}

// startBackend starts an endpoint.
func startBackend(t *testing.T, handler http.HandlerFunc) netip.AddrPort {
	t.Helper()
	s := httptest.NewServer(handler)
	t.Cleanup(s.Close)
	return s.Listener.Addr().(*net.TCPAddr).AddrPort()
}

// startTextBackend starts an endpoint that responds with a text.
func startTextBackend(t *testing.T, text string) netip.AddrPort {
	t.Helper()
	return startBackend(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, text) })
}

// namedServices returns Services that respond with their names.
func namedServices(t *testing.T, names ...string) (all []Service) {
	t.Helper()
	for _, name := range names {
		all = append(all, serviceAt(name, startTextBackend(t, name)))
	}
	return all
}

// request returns a request to the test router. where is a host name and a path.
func (s *testRouter) request(method, where, body string) *http.Request {
	s.t.Helper()
	host, path, _ := strings.Cut(where, "/")
	req, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+s.address+"/"+path, strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	req.Host = host
	return req
}

// testResponse is what a client sees.
type testResponse struct {
	code   int
	body   string
	header http.Header
}

func (s *testRouter) do(req *http.Request) testResponse {
	s.t.Helper()
	client := &http.Client{
		Transport:     &http.Transport{DisableKeepAlives: true},
		Timeout:       testTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	resp, err := client.Do(req)
	if err != nil {
		s.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return testResponse{resp.StatusCode, string(body), resp.Header}
}

func (s *testRouter) get(where string) testResponse {
	s.t.Helper()
	return s.do(s.request("GET", where, ""))
}

// summary returns the code and the first line of the body.
func (a testResponse) summary() string {
	line, _, _ := strings.Cut(a.body, "\n")
	return strconv.Itoa(a.code) + " " + line
}

// tlsClient returns a client that speaks TLS with the test router for a host name, and accepts any certificate.
func (s *testRouter) tlsClient(name string) *http.Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", s.address)
	}
	return &http.Client{Timeout: testTimeout, Transport: &http.Transport{
		DialContext:       dial,
		ForceAttemptHTTP2: true,
		TLSClientConfig:   &tls.Config{ServerName: name, InsecureSkipVerify: true},
	}}
}
