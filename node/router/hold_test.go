package router

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"
	"golang.org/x/sync/semaphore"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

// notListening refuses connections, like a container that is starting.
var notListening = netip.MustParseAddrPort("127.0.0.1:1")

// newReplacingRouter returns a router for the host a, whose only endpoint has begun to stop.
func newReplacingRouter(t *testing.T) *testRouter {
	s := newTestRouter(t)
	s.maxHold = testTimeout
	old := startTextBackend(t, "old")
	s.routeTo(old)
	stopping := serviceAt("web", old)
	stopping.Ports[0].Terminating = []netip.AddrPort{old}
	s.setService(stopping)
	return s
}

// routeTo routes the host a to the Service web, with one endpoint.
func (s *testRouter) routeTo(endpoint netip.AddrPort) {
	hosts := []ingress.Host{s.host("a", prefixRule("web", "/"))}
	s.Apply(&Update{Hosts: hosts, Services: []Service{serviceAt("web", endpoint)}})
}

func (s *testRouter) setService(svc Service) { s.Apply(&Update{Services: []Service{svc}}) }

// post sends a request in the background. The channel gets the status and the body, or the error.
func (s *testRouter) post(where, body string) <-chan string {
	request, result := s.request("POST", where, body), make(chan string, 1)
	go func() {
		client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: testTimeout}
		response, err := client.Do(request)
		if err != nil {
			result <- err.Error()
			return
		}
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body) // a partial body fails the test
		result <- testResponse{code: response.StatusCode, body: string(text)}.summary()
	}()
	return result
}

func (s *testRouter) heldRequests() float64 {
	var metric dto.Metric
	if err := s.metrics.held.Write(&metric); err != nil {
		s.t.Fatal(err)
	}
	return metric.GetGauge().GetValue()
}

// postAndHold is like post, and returns once the router holds the request.
func (s *testRouter) postAndHold(where, body string) <-chan string {
	s.t.Helper()
	before := s.heldRequests()
	result := s.post(where, body)
	for s.heldRequests() == before {
		select {
		case got := <-result:
			s.t.Fatalf("the request was not held: %s", got)
		case <-time.After(time.Millisecond):
		}
	}
	return result
}

func startEchoingBackend(t *testing.T) netip.AddrPort {
	return startBackend(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a partial body fails the test
		fmt.Fprintf(w, "%s", body)
	})
}

func TestP18RequestsAreHeldUntilTheSuccessorListens(t *testing.T) {
	s := newReplacingRouter(t)
	var results []<-chan string
	for i, next := range []Service{serviceAt("web"), serviceAt("web", notListening)} {
		results = append(results, s.postAndHold("a/", fmt.Sprint("order ", i)))
		s.setService(next)
	}
	results = append(results, s.postAndHold("a/", "order 2"))
	s.setService(serviceAt("web", startEchoingBackend(t)))
	for i, result := range results {
		if got, want := <-result, fmt.Sprint("200 order ", i); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}

	s.setService(serviceAt("web", notListening)) // the successor has crashed
	if got := <-s.post("a/", "order"); got != "502 Bad Gateway" {
		t.Errorf("after the replacement: got %q", got)
	}
}

func TestRequestsAreHeldForARenamedService(t *testing.T) {
	s := newTestRouter(t)
	s.maxHold = testTimeout
	s.Apply(&Update{Hosts: []ingress.Host{s.host("a", prefixRule("web", "/"))}, Services: namedServices(t, "web")})
	s.Apply(&Update{
		Hosts:           []ingress.Host{s.host("a", prefixRule("app", "/"))},
		Services:        []Service{serviceAt("app")},
		RemovedServices: []ServiceName{serviceAt("web").ServiceName},
	})
	result := s.postAndHold("a/", "order")
	s.setService(serviceAt("app", startEchoingBackend(t)))
	if got := <-result; got != "200 order" {
		t.Errorf("got %q", got)
	}
}

func TestServiceThatIsDownIsRefusedAtOnce(t *testing.T) {
	s := newReplacingRouter(t)
	held := s.postAndHold("a/", "order")
	down := serviceAt("web")
	down.IsDown = true
	s.setService(down)
	for _, result := range []<-chan string{held, s.post("a/", "order")} {
		if got := <-result; got != "503 Service Unavailable" {
			t.Errorf("got %q", got)
		}
	}
}

func TestHoldingIsBounded(t *testing.T) {
	for name, exhaust := range map[string]func(*testRouter){
		"time": func(s *testRouter) { s.maxHold = time.Millisecond },
		"memory": func(s *testRouter) {
			s.heldBytes = semaphore.NewWeighted(bytesPerRequest * 3 / 2)
			s.postAndHold("a/", "the first")
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newReplacingRouter(t)
			exhaust(s)
			if got := s.get("a/"); got.code != http.StatusServiceUnavailable || got.header.Get("Retry-After") == "" {
				t.Errorf("got %s with the headers %v", got.summary(), got.header)
			}
		})
	}
}

func TestP18RequestThatMayHaveArrivedIsNotHeld(t *testing.T) {
	s := newReplacingRouter(t)
	var arrivals atomic.Int32
	s.setService(serviceAt("web", startBackend(t, func(http.ResponseWriter, *http.Request) {
		arrivals.Add(1)
		panic(http.ErrAbortHandler)
	})))
	if got := <-s.post("a/", "order"); got != "502 Bad Gateway" || arrivals.Load() != 1 {
		t.Errorf("got %q, and the request has arrived %d times", got, arrivals.Load())
	}
}

func TestAwaitRequestsWaitsForResponsesButNotForStreams(t *testing.T) {
	s := newTestRouter(t)
	s.drainTimeout = 0
	arrived, respond := make(chan struct{}), make(chan struct{})
	old := startBackend(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/events" {
			w.Header().Set("Content-Type", "text/event-stream")
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
			return
		}
		close(arrived)
		<-respond
		fmt.Fprint(w, "done")
	})
	s.routeTo(old)
	stream, err := net.Dial("tcp", s.address)
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	fmt.Fprint(stream, "GET /events HTTP/1.1\r\nHost: a\r\n\r\n")
	if _, err := bufio.NewReader(stream).ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	result := s.post("a/", "order")
	<-arrived
	s.setService(serviceAt("web"))

	isDrainedWithin := func(timeout time.Duration) bool {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		s.AwaitRequests(ctx, old.Addr())
		return ctx.Err() == nil
	}
	if isDrainedWithin(50 * time.Millisecond) {
		t.Error("the endpoint may stop, although it has a request")
	}
	close(respond)
	if got := <-result; got != "200 done" || !isDrainedWithin(testTimeout) {
		t.Errorf("got %q, or the stream has been awaited", got)
	}
}

func TestRouterRestoresNothingWithoutThePodNetwork(t *testing.T) {
	for gateway, want := range map[string]int{"127.0.0.1": 1, "192.0.2.1": 0} {
		s := newTestRouter(t)
		s.Apply(&Update{
			Hosts:    []ingress.Host{s.host("a", prefixRule("web", "/"))},
			Settings: &Settings{Gateway: netip.MustParseAddr(gateway)},
		})
		if err := s.save(); err != nil {
			t.Fatal(err)
		}
		again := newTestRouter(t)
		again.Dir = s.Dir
		again.restore()
		if got := len(again.config.Hosts); got != want {
			t.Errorf("with the gateway %s, %d hosts are served, want %d", gateway, got, want)
		}
	}
}
