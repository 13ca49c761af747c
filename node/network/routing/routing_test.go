package routing

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

// fakeServer sends its responses in turn. When none is left, a poll lasts until its timeout.
type fakeServer struct {
	mu        sync.Mutex
	responses []nodeproto.NetworkResponse // guarded by mu
	requests  []nodeproto.NetworkRequest  // guarded by mu
	times     []time.Time                 // of requests; guarded by mu
	more      chan struct{}               // guarded by mu
	down      bool                        // guarded by mu
}

func (s *fakeServer) send(answers ...nodeproto.NetworkResponse) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.responses = append(s.responses, answers...)
	if s.more != nil {
		close(s.more)
		s.more = nil
	}
}

func (s *fakeServer) setDown(away bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.down = away
}

func (s *fakeServer) RoundTrip(r *http.Request) (*http.Response, error) {
	var req nodeproto.NetworkRequest
	if err := json.NewDecoder(r.Body).Decode(&req); err != nil {
		return nil, err
	}
	s.mu.Lock()
	s.requests = append(s.requests, req)
	s.times = append(s.times, time.Now())
	away := s.down
	if s.more == nil {
		s.more = make(chan struct{})
	}
	more := s.more
	waits := len(s.responses) == 0
	s.mu.Unlock()
	if away {
		return nil, errors.New("connection refused")
	}
	resp := nodeproto.NetworkResponse{Store: req.Store, Version: req.After}
	if waits {
		select {
		case <-more:
		case <-time.After(req.Wait.Duration):
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
	}
	s.mu.Lock()
	if len(s.responses) > 0 {
		resp = s.responses[0]
		s.responses = s.responses[1:]
	}
	s.mu.Unlock()
	w := httptest.NewRecorder()
	_ = json.NewEncoder(w).Encode(resp)
	return w.Result(), nil
}

// fakeRouter is a router that records its calls.
type fakeRouter struct {
	mu    sync.Mutex
	calls []string // guarded by mu
	fail  error    // guarded by mu
}

func (r *fakeRouter) failWith(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fail = err
}

func (r *fakeRouter) apply(_ context.Context, n *nodeproto.Network, c nodeproto.NetworkChange) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	var parts []string
	if c.Full {
		parts = append(parts, "Whole")
	}
	if c.Peers {
		parts = append(parts, "Peers")
	}
	for service, byName := range n.Slices {
		if !c.Full && !slices.Contains(c.Services, service) {
			continue
		}
		for _, s := range byName {
			for _, e := range s.Endpoints {
				parts = append(parts, service.Name+"="+e.Addresses[0]+" "+stateOf(e.Conditions))
			}
		}
	}
	slices.Sort(parts)
	if len(parts) > 0 {
		r.calls = append(r.calls, strings.Join(parts, ", "))
	}
	return r.fail
}

func stateOf(c discoveryv1.EndpointConditions) string {
	switch {
	case *c.Ready:
		return "up"
	case *c.Serving:
		return "draining"
	}
	return "down"
}

// withFollower runs a Follower in virtual time.
func withFollower(t *testing.T, dir string, test func(t *testing.T, s *fakeServer, f *Follower, r *fakeRouter)) {
	t.Helper()
	withFollowerConfig(t, Config{DataDir: dir}, test)
}

// withFollowerConfig is like withFollower with any Config.
func withFollowerConfig(t *testing.T, cfg Config, test func(t *testing.T, s *fakeServer, f *Follower, r *fakeRouter)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &fakeServer{}
		r := &fakeRouter{}
		cfg.Subscribers = []Subscriber{{Name: "table", Apply: r.apply}}
		test(t, s, startFollower(t, cfg, s), r)
	})
}

// startFollower runs a Follower of s until the end of the test.
func startFollower(t *testing.T, cfg Config, s *fakeServer) *Follower {
	t.Helper()
	cfg.Node = "n1"
	cfg.Client = nodeproto.NewWithTransport(s, "http://server")
	cfg.Log = slog.New(slog.DiscardHandler)
	f := New(cfg)
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := f.Run(ctx); err != nil {
			t.Error(err)
		}
	}()
	t.Cleanup(func() {
		stop()
		<-done
	})
	return f
}

func fullResponse(version uint64, slices ...discoveryv1.EndpointSlice) nodeproto.NetworkResponse {
	return nodeproto.NetworkResponse{
		Store:          "s",
		Version:        version,
		Full:           true,
		EndpointSlices: slices,
		Services:       []corev1.Service{{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "web"}}},
	}
}

func slice(name, address, uid string, ready bool) discoveryv1.EndpointSlice {
	terminating := false
	return discoveryv1.EndpointSlice{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: "a",
			Name:      name,
			Labels:    map[string]string{discoveryv1.LabelServiceName: "web"},
		},
		Endpoints: []discoveryv1.Endpoint{{
			Addresses:  []string{address},
			Conditions: discoveryv1.EndpointConditions{Ready: &ready, Serving: &ready, Terminating: &terminating},
			TargetRef:  &corev1.ObjectReference{Kind: "Pod", UID: types.UID(uid)},
		}},
	}
}

// updateResponse returns a response with changed or new EndpointSlices.
func updateResponse(version uint64, slices ...discoveryv1.EndpointSlice) nodeproto.NetworkResponse {
	return nodeproto.NetworkResponse{Store: "s", Version: version, EndpointSlices: slices}
}

// deleteResponse returns a response that removes an EndpointSlice.
func deleteResponse(store string, version uint64, slice string) nodeproto.NetworkResponse {
	ref := nodeproto.NetworkRef{Kind: nodeproto.KindEndpointSlice, Namespace: "a", Name: slice}
	return nodeproto.NetworkResponse{Store: store, Version: version, Gone: []nodeproto.NetworkRef{ref}}
}

func (r *fakeRouter) want(t *testing.T, calls ...string) {
	t.Helper()
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	if diff := cmp.Diff(calls, r.calls); diff != "" {
		t.Errorf("calls (-want +got):\n%s", diff)
	}
	r.calls = nil
}

func TestRoutersGetChanges(t *testing.T) {
	withFollower(t, "", func(t *testing.T, s *fakeServer, f *Follower, r *fakeRouter) {
		if _, ok := f.Services("a"); ok {
			t.Error("Services are known before any answer of a server")
		}
		s.send(fullResponse(5, slice("web-1", "10.0.0.2", "u1", true)))
		r.want(t, "Whole, web=10.0.0.2 up")
		s.send(updateResponse(7, slice("web-2", "10.0.0.3", "u2", false)))
		r.want(t, "web=10.0.0.2 up, web=10.0.0.3 down")
		s.send(deleteResponse("s", 8, "web-1"))
		r.want(t, "web=10.0.0.3 down")
		s.send(nodeproto.NetworkResponse{Store: "s", Version: 9, Peers: []nodeproto.Peer{{Name: "n2"}}})
		r.want(t, "Peers")
		if services, ok := f.Services("a"); !ok || len(services) != 1 {
			t.Errorf("%v, %t, want the one Service", services, ok)
		}
		if last := s.requests[len(s.requests)-1]; last.Store != "s" || last.After != 9 {
			t.Errorf("asked for what comes after %d of %q, want 9 of s", last.After, last.Store)
		}
	})
}

// A change in another store must not be mixed with what is known from the former one. The Follower asks for everything.
func TestFollowerResyncsWhenStoreChanges(t *testing.T) {
	withFollower(t, "", func(t *testing.T, s *fakeServer, f *Follower, r *fakeRouter) {
		s.send(fullResponse(5, slice("web-1", "10.0.0.2", "u1", true)))
		r.want(t, "Whole, web=10.0.0.2 up")
		s.send(deleteResponse("other", 3, "web-1"))
		r.want(t)
		all := fullResponse(4, slice("web-2", "10.0.0.3", "u2", true))
		all.Store = "other"
		s.send(all)
		time.Sleep(firstRetry) // virtual time
		r.want(t, "Whole, web=10.0.0.3 up")
		s.mu.Lock()
		defer s.mu.Unlock()
		forEverything := func(q nodeproto.NetworkRequest) bool { return q.Store == "" && q.After == 0 }
		if !slices.ContainsFunc(s.requests[1:], forEverything) {
			t.Errorf("asked %+v, want a request for everything", s.requests)
		}
	})
}

// When thousands of nodes start together, or lose their server together, their polls must spread over time.
func TestPollIsJittered(t *testing.T) {
	withFollower(t, "", func(t *testing.T, s *fakeServer, _ *Follower, _ *fakeRouter) {
		time.Sleep(3 * pollWait) // virtual time
		s.setDown(true)
		time.Sleep(2 * pollWait)
		s.setDown(false)
		time.Sleep(maxRetry + 2*pollWait)
		s.mu.Lock()
		defer s.mu.Unlock()
		first := s.requests[0].Wait.Duration
		last := s.requests[len(s.requests)-1].Wait.Duration
		isShort := func(q nodeproto.NetworkRequest) bool { return q.Wait.Duration < pollWait }
		again := slices.IndexFunc(s.requests[2:], isShort)
		if first >= pollWait || s.requests[1].Wait.Duration != pollWait || again < 0 || last != pollWait {
			t.Errorf("asked %+v, want less than %s at first and after the server was away", s.requests, pollWait)
		}
	})
}

// The node is the first to know whether its Pods are ready. Without servers, nobody else knows.
func TestLocalPodOverridesEndpoint(t *testing.T) {
	withFollower(t, "", func(t *testing.T, s *fakeServer, f *Follower, r *fakeRouter) {
		s.send(fullResponse(5, slice("web-1", "10.0.0.2", "u1", true), slice("web-2", "10.0.0.3", "u2", true)))
		r.want(t, "Whole, web=10.0.0.2 up, web=10.0.0.3 up")
		s.setDown(true)
		f.SetLocalPod("u1", LocalPod{Ready: false, Address: "10.0.0.2"})
		r.want(t, "web=10.0.0.2 down, web=10.0.0.3 up")
		f.SetLocalPod("u1", LocalPod{Ready: false, Address: "10.0.0.2"})
		f.SetLocalPod("elsewhere", LocalPod{Ready: true})
		r.want(t)
		f.SetLocalPod("u1", LocalPod{Ready: true, Address: "10.0.0.9"}) // it has a new sandbox
		r.want(t, "web=10.0.0.3 up, web=10.0.0.9 up")
		f.RemoveLocalPod("u1")
		r.want(t, "web=10.0.0.2 down, web=10.0.0.3 up")
	})
}

func TestLocalPodKeepsTerminatingCondition(t *testing.T) {
	leaving := slice("web-1", "10.0.0.2", "u1", true)
	yes, no := true, false
	leaving.Endpoints[0].Conditions = discoveryv1.EndpointConditions{Ready: &no, Serving: &yes, Terminating: &yes}
	withFollower(t, "", func(t *testing.T, s *fakeServer, f *Follower, r *fakeRouter) {
		f.SetLocalPod("u1", LocalPod{Ready: true, Address: "10.0.0.2"})
		r.want(t)
		s.send(fullResponse(5, leaving))
		r.want(t, "Whole, web=10.0.0.2 draining")
	})
}

func TestRouterGetsFullSyncAfterError(t *testing.T) {
	withFollower(t, "", func(t *testing.T, s *fakeServer, f *Follower, r *fakeRouter) {
		r.failWith(errors.New("no nft"))
		s.send(fullResponse(5, slice("web-1", "10.0.0.2", "u1", true)))
		r.want(t, "Whole, web=10.0.0.2 up")
		if got := f.Problem(); got != "table: no nft" {
			t.Errorf("Problem() = %q", got)
		}
		r.failWith(nil)
		time.Sleep(resyncPeriod) // virtual time
		r.want(t, "Whole, web=10.0.0.2 up")
		if got := f.Problem(); got != "" {
			t.Errorf("Problem() = %q after the router has succeeded", got)
		}
	})
}
