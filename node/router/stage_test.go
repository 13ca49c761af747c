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

	"github.com/mainstay-cluster/mainstay/ingress"
	"github.com/mainstay-cluster/mainstay/testhost"
)

// patience is generous: a busy machine is 20 times slower.
const patience = time.Minute

// stage is a Router that serves one port of loopback.
type stage struct {
	*Router
	t    *testing.T
	port int32
	at   string // host:port
}

func newStage(t *testing.T) *stage {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &stage{
		Router: New(Config{
			Dir:     t.TempDir(),
			Number:  1,
			Address: netip.MustParseAddr("127.0.0.1"),
			Access:  io.Discard,
			Log:     slog.New(slog.DiscardHandler),
		}),
		t:    t,
		port: portOf(listener),
		at:   listener.Addr().String(),
	}
	s.ports.inherited[s.port] = listener // so no other test takes the port in between
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	var g errgroup.Group
	g.Go(func() error { return s.ports.run(ctx) })
	t.Cleanup(func() {
		cancel()
		_ = g.Wait()
	})
	return s
}

func portOf(l net.Listener) int32 { return int32(l.Addr().(*net.TCPAddr).Port) }

// host returns a Host of the stage's port.
func (s *stage) host(name string, rules ...ingress.Rule) ingress.Host {
	return ingress.Host{Name: name, Port: s.port, Rules: rules}
}

// to returns a rule that leads a path prefix to a Service.
func to(service, prefix string) ingress.Rule {
	return ingress.Rule{
		Origin:   ingress.Origin{Kind: "Ingress", Namespace: "default", Name: "web"},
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

// serves starts an endpoint.
func serves(t *testing.T, handler http.HandlerFunc) netip.AddrPort {
	t.Helper()
	s := httptest.NewServer(handler)
	t.Cleanup(s.Close)
	return s.Listener.Addr().(*net.TCPAddr).AddrPort()
}

// says starts an endpoint that answers with a text.
func says(t *testing.T, text string) netip.AddrPort {
	t.Helper()
	return serves(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, text) })
}

// saying returns Services that answer with their names.
func saying(t *testing.T, names ...string) (all []Service) {
	t.Helper()
	for _, name := range names {
		all = append(all, serviceAt(name, says(t, name)))
	}
	return all
}

// nobody returns an address where nothing listens.
func nobody(t *testing.T) netip.AddrPort {
	t.Helper()
	return netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(testhost.ReservePort(t)))
}

// request returns a request to the stage. where is a host name and a path.
func (s *stage) request(method, where, body string) *http.Request {
	s.t.Helper()
	host, path, _ := strings.Cut(where, "/")
	req, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+s.at+"/"+path, strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	req.Host = host
	return req
}

// answer is what a client sees.
type answer struct {
	code   int
	body   string
	header http.Header
}

func (s *stage) do(req *http.Request) answer {
	s.t.Helper()
	client := &http.Client{
		Transport:     &http.Transport{DisableKeepAlives: true},
		Timeout:       patience,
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
	return answer{resp.StatusCode, string(body), resp.Header}
}

func (s *stage) get(where string) answer {
	s.t.Helper()
	return s.do(s.request("GET", where, ""))
}

// short returns the code and the first line of the body.
func (a answer) short() string {
	line, _, _ := strings.Cut(a.body, "\n")
	return strconv.Itoa(a.code) + " " + line
}

// secure returns a client that speaks TLS with the stage for a host name, and accepts any certificate.
func (s *stage) secure(name string) *http.Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", s.at)
	}
	return &http.Client{Timeout: patience, Transport: &http.Transport{
		DialContext:       dial,
		ForceAttemptHTTP2: true,
		TLSClientConfig:   &tls.Config{ServerName: name, InsecureSkipVerify: true},
	}}
}
