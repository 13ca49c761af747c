package router

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/test/testport"
)

func TestForwardedHeadersCannotBeSpoofed(t *testing.T) {
	s := newTestRouter(t)
	echo := startBackend(t, func(w http.ResponseWriter, r *http.Request) {
		for name, values := range r.Header {
			if strings.Contains(strings.ToLower(name), "for") || strings.Contains(strings.ToLower(name), "real") {
				fmt.Fprintln(w, name, values)
			}
		}
	})
	s.Apply(&Update{
		Hosts:    []ingress.Host{s.host("a", prefixRule("echo", "/"))},
		Services: []Service{serviceAt("echo", echo)},
	})
	forged := http.Header{
		"X-Forwarded-For":   {"192.0.2.1"},
		"X-Forwarded-Proto": {"https"},
		"X-Forwarded-Host":  {"admin"},
		"X-Forwarded-User":  {"root"},
		"X_Forwarded_For":   {"192.0.2.1"},
		"X-Real-Ip":         {"192.0.2.1"},
		"Forwarded":         {"for=192.0.2.1"},
		"Connection":        {"X-Forwarded-For, X-Real-Ip"},
	}
	ask := func() (lines []string) {
		req := s.request("GET", "a/", "")
		req.Header = forged.Clone()
		return strings.Split(strings.TrimSpace(s.do(req).body), "\n")
	}
	said := map[string]bool{}
	for _, line := range ask() {
		said[line] = true
	}
	port := fmt.Sprintf("X-Forwarded-Port [%d]", s.port)
	for _, want := range []string{
		"X-Forwarded-For [127.0.0.1]", "X-Real-Ip [127.0.0.1]",
		"X-Forwarded-Host [a]", "X-Forwarded-Proto [http]", port,
	} {
		if !said[want] {
			t.Errorf("the backend did not get %q", want)
		}
		delete(said, want)
	}
	if len(said) > 0 {
		t.Errorf("the backend also got %v", said)
	}

	loopback := netip.MustParsePrefix("127.0.0.0/8")
	s.Apply(&Update{Settings: &Settings{TrustedProxies: []netip.Prefix{loopback}}})
	text := strings.Join(ask(), "\n")
	for _, want := range []string{
		"X-Forwarded-For [192.0.2.1, 127.0.0.1]", "X-Real-Ip [192.0.2.1]",
		"X-Forwarded-Host [admin]", "X-Forwarded-Proto [https]",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("from a trusted proxy, the backend did not get %q but\n%s", want, text)
		}
	}
	clear(forged)
	if text := strings.Join(ask(), "\n"); !strings.Contains(text, "X-Forwarded-For [127.0.0.1]") {
		t.Errorf("from a trusted proxy that asks for itself, the backend got\n%s", text)
	}
}

// startAbortingBackend starts an endpoint that counts requests and closes each connection without a response.
func startAbortingBackend(t *testing.T, taken *atomic.Int32) netip.AddrPort {
	t.Helper()
	return startBackend(t, func(http.ResponseWriter, *http.Request) {
		taken.Add(1)
		panic(http.ErrAbortHandler)
	})
}

func TestRetryIsLimitedToSafeRequests(t *testing.T) {
	s := newTestRouter(t)
	var taken atomic.Int32
	good := startBackend(t, func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) })
	s.Apply(&Update{
		Hosts: []ingress.Host{s.host("a",
			prefixRule("refuses", "/refuses"), prefixRule("cuts", "/cuts"), prefixRule("nobody", "/nobody"))},
		Services: []Service{
			serviceAt("refuses", testport.Reserve(t), testport.Reserve(t), good),
			serviceAt("cuts", startAbortingBackend(t, &taken), good),
			serviceAt("nobody", testport.Reserve(t)),
		},
	})
	for range 20 { // endpoints are chosen at random
		for _, method := range []string{"GET", "POST"} {
			if got := s.do(s.request(method, "a/refuses", "a body")).summary(); got != "200 a body" {
				t.Fatalf("%s to endpoints of which two do not listen: %q", method, got)
			}
		}
		if got := s.get("a/cuts").code; got != 200 {
			t.Fatalf("GET to endpoints of which one cuts connections: %d", got)
		}
	}
	failed := int32(0)
	before := taken.Load()
	for range 40 {
		if got := s.do(s.request("POST", "a/cuts", "")).summary(); got == "502 Bad Gateway" {
			failed++
		}
	}
	if cut := taken.Load() - before; failed != cut || cut == 0 {
		t.Errorf("%d of %d cut POST requests failed: the others were sent twice", failed, cut)
	}
	if got := s.get("a/nobody").summary(); got != "502 Bad Gateway" {
		t.Errorf("without any endpoint that listens: %q", got)
	}
}

// A node stops a Pod as soon as its routers say that it gets no more requests.
func TestRemovedEndpointGetsNoRequests(t *testing.T) {
	s := newTestRouter(t)
	s.drainTimeout = testTimeout
	var stopped, late atomic.Bool
	stays := startTextBackend(t, "ok")
	goes := startBackend(t, func(w http.ResponseWriter, _ *http.Request) {
		if stopped.Load() {
			late.Store(true)
		}
		_, _ = io.WriteString(w, "ok")
	})
	s.Apply(&Update{
		Hosts:    []ingress.Host{s.host("a", prefixRule("web", "/"))},
		Services: []Service{serviceAt("web", stays, goes)},
	})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	clients, ctx := errgroup.WithContext(ctx)
	for range 8 {
		clients.Go(func() error {
			client := &http.Client{Transport: &http.Transport{}}
			defer client.CloseIdleConnections()
			for ctx.Err() == nil {
				resp, err := client.Do(s.request("POST", "a/", "x"))
				if err != nil {
					return err
				}
				_, _ = io.Copy(io.Discard, resp.Body)
				resp.Body.Close()
				if resp.StatusCode != 200 {
					return fmt.Errorf("status %d", resp.StatusCode)
				}
			}
			return nil
		})
	}
	for range 50 {
		s.Apply(&Update{Services: []Service{serviceAt("web", stays)}})
		stopped.Store(true)
		time.Sleep(time.Millisecond) // of requests
		if late.Load() {
			t.Fatal("a request came to an endpoint that was gone")
		}
		stopped.Store(false)
		s.Apply(&Update{Services: []Service{serviceAt("web", stays, goes)}})
	}
	cancel()
	if err := clients.Wait(); err != nil {
		t.Error(err)
	}
}

// A request may be assigned to an endpoint but not sent yet.
func TestDrainWaitsForAssignedRequests(t *testing.T) {
	for name, tc := range map[string]struct{ works, want time.Duration }{
		"a short request": {30*time.Millisecond + 1, 31 * time.Millisecond}, // drainEndpoints polls every millisecond
		"a long one":      {time.Hour, drainTimeout},                        // it was sent long ago
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := newEndpoint(netip.MustParseAddrPort("192.0.2.1:80"))
				if !e.acquire() {
					t.Fatal("a new endpoint gets no request")
				}
				time.AfterFunc(tc.works, e.release)
				start := time.Now()
				drainEndpoints(newEndpointSet([]*endpoint{e}).markRemoved(), drainTimeout)
				if took := time.Since(start); took != tc.want {
					t.Errorf("it was gone after %s, want %s", took, tc.want)
				}
				if e.acquire() {
					t.Error("it gets requests afterwards")
				}
			})
		})
	}
}

func TestUpstreamTimeouts(t *testing.T) {
	s := newTestRouter(t)
	hangs := startBackend(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // else net/http would not notice that the client has left
		if r.URL.Path == "/begins" {
			_, _ = io.WriteString(w, "some")
			_ = http.NewResponseController(w).Flush()
		}
		<-r.Context().Done()
	})
	rule := func(path string, limits ingress.Timeouts) ingress.Rule {
		r := prefixRule("hangs", path)
		r.Timeouts = limits
		return r
	}
	const soon = 50 * time.Millisecond
	s.Apply(&Update{
		Services: []Service{serviceAt("hangs", hangs)},
		Hosts: []ingress.Host{s.host("a",
			rule("/request", ingress.Timeouts{Request: soon}),
			rule("/backend", ingress.Timeouts{Backend: soon}),
			rule("/read", ingress.Timeouts{Read: soon}),
			rule("/begins", ingress.Timeouts{Read: soon}),
		)},
	})
	for _, path := range []string{"/request", "/backend", "/read"} {
		if got := s.do(s.request("POST", "a"+path, "body")).summary(); got != "504 Gateway Timeout" {
			t.Errorf("%s: got %q", path, got)
		}
	}
	// On a busy machine, the time may be up before the response has begun.
	for limit := time.Now().Add(testTimeout); time.Now().Before(limit); {
		resp, err := http.DefaultClient.Do(s.request("GET", "a/begins", ""))
		if err != nil {
			continue
		}
		got, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if string(got) != "some" {
			continue
		}
		if err == nil {
			t.Error("a response that stops in between looks complete")
		}
		return
	}
	t.Error("the beginning of a response never arrives")
}

func TestAccessLogOmitsQueries(t *testing.T) {
	s := newTestRouter(t)
	read, write := io.Pipe()
	s.accessLog = newAccessLog(write)
	go func() { _ = s.accessLog.run(t.Context()) }()
	s.Apply(&Update{
		Settings: &Settings{AccessLog: true},
		Hosts:    []ingress.Host{s.host("a", prefixRule("web", "/"))},
		Services: []Service{serviceAt("web", startTextBackend(t, "ok"))},
	})
	s.get("a/login?token=hunter2")
	line := make([]byte, 4096)
	n, err := read.Read(line)
	if err != nil {
		t.Fatal(err)
	}
	got := string(line[:n])
	if strings.Contains(got, "hunter2") {
		t.Errorf("the log has the query: %s", got)
	}
	for _, want := range []string{
		`"path":"/login"`, `"status":200`, `"client":"127.0.0.1"`, `"route":"Ingress default/web"`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%s is missing in %s", want, got)
		}
	}
}

func TestMetricsCountByHostAndStatus(t *testing.T) {
	s := newTestRouter(t)
	s.Apply(&Update{
		Hosts:    []ingress.Host{s.host("*.example.com", prefixRule("web", "/web"))},
		Services: []Service{serviceAt("web", startTextBackend(t, "ok"))},
	})
	s.get("a.example.com/web")
	s.get("b.example.com/web")
	s.get("b.example.com/")
	s.get("unknown/")
	families, err := s.metrics.registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]float64{}
	for _, family := range families {
		for _, m := range family.Metric {
			if family.GetName() == "mainstay_http_requests_total" {
				got[m.Label[1].GetValue()+" "+m.Label[0].GetValue()] = m.Counter.GetValue() // labels are sorted
			}
		}
	}
	want := map[string]float64{"*.example.com 200": 2, "*.example.com 404": 1, " 404": 1}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestListenerLeavesPortInUseAlone(t *testing.T) {
	t.Parallel() // waits for listenRetryInterval
	s := newTestRouter(t)
	other, err := net.Listen("tcp", testport.Reserve(t).String())
	if err != nil {
		t.Fatal(err)
	}
	host := s.host("a", prefixRule("web", "/"))
	taken := host
	taken.Port = portOf(other)
	state := s.Apply(&Update{
		Hosts:    []ingress.Host{host, taken},
		Services: []Service{serviceAt("web", startTextBackend(t, "ok"))},
	})
	want := fmt.Sprintf("map[%d:another process on this node is using it]", taken.Port)
	if got := fmt.Sprint(state.ClosedPorts); got != want {
		t.Errorf("problems are %s, want %s", got, want)
	}
	if got := s.get("a/").summary(); got != "200 ok" {
		t.Errorf("on the other port: %q", got)
	}
	other.Close()
	s.Apply(&Update{})
	s.listeners.mu.Lock() // the router's periodic retry binds the port for a moment
	other, err = net.Listen("tcp", other.Addr().String())
	s.listeners.mu.Unlock()
	if err != nil {
		t.Fatalf("the other process cannot be restarted: %v", err)
	}
	if err := s.save(); err != nil {
		t.Fatal(err)
	}
	other.Close()
	rebooted := New(s.Config)
	rebooted.restore()
	if _, isOpen := rebooted.listeners.listening[taken.Port]; isOpen {
		t.Error("after a restart of the machine, the router takes the port before the other process starts")
	}
	s.listeners.mu.Lock()
	s.listeners.portGracePeriod = 0
	s.listeners.mu.Unlock()
	for limit := time.Now().Add(testTimeout); len(s.Status().ClosedPorts) > 0; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(limit) {
			t.Fatalf("when the port is free: %v", s.Status().ClosedPorts)
		}
	}
}
