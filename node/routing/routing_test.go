package routing

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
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

	"github.com/mainstay-cluster/mainstay/ingress"
	"github.com/mainstay-cluster/mainstay/node/link"
)

// server sends its answers in turn. When none is left, a poll lasts until its timeout.
type server struct {
	mu      sync.Mutex
	answers []link.NetworkResponse // guarded by mu
	asked   []link.NetworkRequest  // guarded by mu
	times   []time.Time            // of requests; guarded by mu
	more    chan struct{}          // guarded by mu
	away    bool                   // guarded by mu
}

func (s *server) tell(answers ...link.NetworkResponse) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answers = append(s.answers, answers...)
	if s.more != nil {
		close(s.more)
		s.more = nil
	}
}

func (s *server) setAway(away bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.away = away
}

func (s *server) RoundTrip(r *http.Request) (*http.Response, error) {
	var req link.NetworkRequest
	if err := json.NewDecoder(r.Body).Decode(&req); err != nil {
		return nil, err
	}
	s.mu.Lock()
	s.asked = append(s.asked, req)
	s.times = append(s.times, time.Now())
	away := s.away
	if s.more == nil {
		s.more = make(chan struct{})
	}
	more := s.more
	waits := len(s.answers) == 0
	s.mu.Unlock()
	if away {
		return nil, errors.New("connection refused")
	}
	resp := link.NetworkResponse{Store: req.Store, Version: req.After}
	if waits {
		select {
		case <-more:
		case <-time.After(req.Wait.Duration):
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
	}
	s.mu.Lock()
	if len(s.answers) > 0 {
		resp = s.answers[0]
		s.answers = s.answers[1:]
	}
	s.mu.Unlock()
	w := httptest.NewRecorder()
	_ = json.NewEncoder(w).Encode(resp)
	return w.Result(), nil
}

// table is a router that records its calls.
type table struct {
	mu    sync.Mutex
	calls []string // guarded by mu
	fail  error    // guarded by mu
}

func (r *table) fails(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fail = err
}

func (r *table) apply(_ context.Context, n *link.Network, c link.NetworkChange) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	var parts []string
	if c.Whole {
		parts = append(parts, "Whole")
	}
	if c.Peers {
		parts = append(parts, "Peers")
	}
	for service, byName := range n.Slices {
		if !c.Whole && !slices.Contains(c.Services, service) {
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

// routed runs a Follower in virtual time.
func routed(t *testing.T, dir string, test func(t *testing.T, s *server, f *Follower, r *table)) {
	t.Helper()
	routedBy(t, Config{DataDir: dir}, test)
}

// routedBy is like routed with any Config.
func routedBy(t *testing.T, cfg Config, test func(t *testing.T, s *server, f *Follower, r *table)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &server{}
		r := &table{}
		cfg.Routers = []Router{{Name: "table", Apply: r.apply}}
		test(t, s, follow(t, cfg, s), r)
	})
}

// follow runs a Follower of s until the end of the test.
func follow(t *testing.T, cfg Config, s *server) *Follower {
	t.Helper()
	cfg.Node = "n1"
	cfg.Client = link.NewVia(s, "http://server")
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

func whole(version uint64, slices ...discoveryv1.EndpointSlice) link.NetworkResponse {
	return link.NetworkResponse{
		Store:          "s",
		Version:        version,
		Whole:          true,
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

// changed returns an answer with changed or new EndpointSlices.
func changed(version uint64, slices ...discoveryv1.EndpointSlice) link.NetworkResponse {
	return link.NetworkResponse{Store: "s", Version: version, EndpointSlices: slices}
}

// gone returns an answer that removes an EndpointSlice.
func gone(store string, version uint64, slice string) link.NetworkResponse {
	ref := link.NetworkRef{Kind: link.KindEndpointSlice, Namespace: "a", Name: slice}
	return link.NetworkResponse{Store: store, Version: version, Gone: []link.NetworkRef{ref}}
}

func (r *table) want(t *testing.T, calls ...string) {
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
	routed(t, "", func(t *testing.T, s *server, f *Follower, r *table) {
		if _, ok := f.Services("a"); ok {
			t.Error("Services are known before any answer of a server")
		}
		s.tell(whole(5, slice("web-1", "10.0.0.2", "u1", true)))
		r.want(t, "Whole, web=10.0.0.2 up")
		s.tell(changed(7, slice("web-2", "10.0.0.3", "u2", false)))
		r.want(t, "web=10.0.0.2 up, web=10.0.0.3 down")
		s.tell(gone("s", 8, "web-1"))
		r.want(t, "web=10.0.0.3 down")
		s.tell(link.NetworkResponse{Store: "s", Version: 9, Peers: []link.Peer{{Name: "n2"}}})
		r.want(t, "Peers")
		if services, ok := f.Services("a"); !ok || len(services) != 1 {
			t.Errorf("%v, %t, want the one Service", services, ok)
		}
		if last := s.asked[len(s.asked)-1]; last.Store != "s" || last.After != 9 {
			t.Errorf("asked for what comes after %d of %q, want 9 of s", last.After, last.Store)
		}
	})
}

// A change in another store must not be mixed with what is known from the former one. The Follower asks for everything.
func TestAChangeInAnotherStoreIsNotApplied(t *testing.T) {
	routed(t, "", func(t *testing.T, s *server, f *Follower, r *table) {
		s.tell(whole(5, slice("web-1", "10.0.0.2", "u1", true)))
		r.want(t, "Whole, web=10.0.0.2 up")
		s.tell(gone("other", 3, "web-1"))
		r.want(t)
		all := whole(4, slice("web-2", "10.0.0.3", "u2", true))
		all.Store = "other"
		s.tell(all)
		time.Sleep(firstRetry) // virtual time
		r.want(t, "Whole, web=10.0.0.3 up")
		s.mu.Lock()
		defer s.mu.Unlock()
		forEverything := func(q link.NetworkRequest) bool { return q.Store == "" && q.After == 0 }
		if !slices.ContainsFunc(s.asked[1:], forEverything) {
			t.Errorf("asked %+v, want a request for everything", s.asked)
		}
	})
}

// When thousands of nodes start together, or lose their server together, their polls must spread over time.
func TestNodesDoNotPollInStep(t *testing.T) {
	routed(t, "", func(t *testing.T, s *server, _ *Follower, _ *table) {
		time.Sleep(3 * pollWait) // virtual time
		s.setAway(true)
		time.Sleep(2 * pollWait)
		s.setAway(false)
		time.Sleep(maxRetry + 2*pollWait)
		s.mu.Lock()
		defer s.mu.Unlock()
		first := s.asked[0].Wait.Duration
		last := s.asked[len(s.asked)-1].Wait.Duration
		again := slices.IndexFunc(s.asked[2:], func(q link.NetworkRequest) bool { return q.Wait.Duration < pollWait })
		if first >= pollWait || s.asked[1].Wait.Duration != pollWait || again < 0 || last != pollWait {
			t.Errorf("asked %+v, want less than %s at first and after the server was away", s.asked, pollWait)
		}
	})
}

// The node is the first to know whether its Pods are ready. Without servers, nobody else knows.
func TestThisNodeKnowsItsOwnPodsBest(t *testing.T) {
	routed(t, "", func(t *testing.T, s *server, f *Follower, r *table) {
		s.tell(whole(5, slice("web-1", "10.0.0.2", "u1", true), slice("web-2", "10.0.0.3", "u2", true)))
		r.want(t, "Whole, web=10.0.0.2 up, web=10.0.0.3 up")
		s.setAway(true)
		f.SetLocal("u1", Local{Ready: false, Address: "10.0.0.2"})
		r.want(t, "web=10.0.0.2 down, web=10.0.0.3 up")
		f.SetLocal("u1", Local{Ready: false, Address: "10.0.0.2"})
		f.SetLocal("elsewhere", Local{Ready: true})
		r.want(t)
		f.SetLocal("u1", Local{Ready: true, Address: "10.0.0.9"}) // it has a new sandbox
		r.want(t, "web=10.0.0.3 up, web=10.0.0.9 up")
		f.EndLocal("u1")
		r.want(t, "web=10.0.0.2 down, web=10.0.0.3 up")
	})
}

func TestServersSayWhatIsTerminating(t *testing.T) {
	leaving := slice("web-1", "10.0.0.2", "u1", true)
	yes, no := true, false
	leaving.Endpoints[0].Conditions = discoveryv1.EndpointConditions{Ready: &no, Serving: &yes, Terminating: &yes}
	routed(t, "", func(t *testing.T, s *server, f *Follower, r *table) {
		f.SetLocal("u1", Local{Ready: true, Address: "10.0.0.2"})
		r.want(t)
		s.tell(whole(5, leaving))
		r.want(t, "Whole, web=10.0.0.2 draining")
	})
}

func TestAFailedRouterGetsEverythingAgain(t *testing.T) {
	routed(t, "", func(t *testing.T, s *server, f *Follower, r *table) {
		r.fails(errors.New("no nft"))
		s.tell(whole(5, slice("web-1", "10.0.0.2", "u1", true)))
		r.want(t, "Whole, web=10.0.0.2 up")
		if got := f.Problem(); got != "table: no nft" {
			t.Errorf("Problem() = %q", got)
		}
		r.fails(nil)
		time.Sleep(checkEvery) // virtual time
		r.want(t, "Whole, web=10.0.0.2 up")
		if got := f.Problem(); got != "" {
			t.Errorf("Problem() = %q after the router has succeeded", got)
		}
	})
}

// An agent that starts while no server answers uses the network of its last run.
func TestTheNetworkOutlivesARestartWithoutServers(t *testing.T) {
	dir := t.TempDir()
	routed(t, dir, func(t *testing.T, s *server, _ *Follower, r *table) {
		s.tell(whole(5, slice("web-1", "10.0.0.2", "u1", true)))
		r.want(t, "Whole, web=10.0.0.2 up")
	})
	routed(t, dir, func(t *testing.T, s *server, _ *Follower, r *table) {
		r.want(t, "Whole, web=10.0.0.2 up")
		if first := s.asked[0]; first.Store != "s" || first.After != 5 {
			t.Errorf("asked for what comes after %d of %q, want 5 of s", first.After, first.Store)
		}
	})
}

// Nothing can be saved when a power cut comes, so each change must be on disk a moment after its arrival.
func TestTheNetworkOutlivesAPowerCut(t *testing.T) {
	dir := t.TempDir()
	routed(t, dir, func(t *testing.T, s *server, _ *Follower, r *table) {
		s.tell(whole(5, slice("web-1", "10.0.0.2", "u1", true)))
		r.want(t, "Whole, web=10.0.0.2 up")
		for version, address := range []string{"10.0.0.3", "10.0.0.4"} {
			s.tell(changed(6+uint64(version), slice("web-1", address, "u1", true)))
			r.want(t, "web="+address+" up")
			time.Sleep(time.Second) // virtual time
			saved, err := os.ReadFile(filepath.Join(dir, networkFile))
			if err != nil || !strings.Contains(string(saved), address) {
				t.Errorf("a second later, %s is not saved: %s (%v)", address, saved, err)
			}
		}
	})
}

// drainTimer calls Drain for a Pod and returns how long that took.
type drainTimer func(ctx context.Context, uid types.UID) time.Duration

// draining runs a Follower on n1, with n2 beside it, where web has its endpoint "u1".
func draining(t *testing.T, test func(t *testing.T, s *server, elapsed drainTimer)) {
	t.Helper()
	routed(t, "", func(t *testing.T, s *server, f *Follower, r *table) {
		f.Drain(t.Context(), "u1") // returns at once: no Service is known yet
		all := whole(5, slice("web-1", "10.0.0.2", "u1", true))
		all.Peers = []link.Peer{{Name: "n1"}, {Name: "n2"}}
		s.tell(all)
		r.want(t, "Whole, web=10.0.0.2 up")
		test(t, s, func(ctx context.Context, uid types.UID) time.Duration {
			start := time.Now()
			f.Drain(ctx, uid)
			return time.Since(start)
		})
	})
}

// A Pod is stopped only after Services have switched to other endpoints on all nodes.
func TestDrainLastsUntilNoServiceSendsConnections(t *testing.T) {
	for name, tc := range map[string]struct {
		until time.Duration // when the Service stops sending to the Pod
		want  time.Duration
	}{
		"soon":                        {until: time.Second, want: time.Second + otherNodes},
		"late, so others may be late": {until: 3 * otherNodes, want: 6 * otherNodes},
	} {
		t.Run(name, func(t *testing.T) {
			draining(t, func(t *testing.T, s *server, elapsed drainTimer) {
				time.AfterFunc(tc.until, func() { s.tell(changed(6, slice("web-1", "10.0.0.2", "u1", false))) })
				if took := elapsed(t.Context(), "u1"); took != tc.want {
					t.Errorf("drained after %s, want %s", took, tc.want)
				}
			})
		})
	}
}

func TestDrainDoesNotWaitForAPodWithoutServices(t *testing.T) {
	draining(t, func(t *testing.T, _ *server, elapsed drainTimer) {
		if took := elapsed(t.Context(), "unused"); took != 0 {
			t.Errorf("drained after %s, want at once", took)
		}
	})
}

// This node may have heard before the others that the Pod is terminating.
func TestDrainOfATerminatingPodWaitsForOtherNodes(t *testing.T) {
	draining(t, func(t *testing.T, s *server, elapsed drainTimer) {
		s.tell(changed(6, terminating()))
		synctest.Wait()
		if took := elapsed(t.Context(), "u1"); took != otherNodes {
			t.Errorf("drained after %s, want %s", took, otherNodes)
		}
	})
}

func TestDrainEndsWithItsContext(t *testing.T) {
	draining(t, func(t *testing.T, _ *server, elapsed drainTimer) {
		ctx, stop := context.WithTimeout(t.Context(), 3*time.Second)
		defer stop()
		if took := elapsed(ctx, "u1"); took != 3*time.Second {
			t.Errorf("drained after %s although the Service still sends connections, want 3s", took)
		}
	})
}

func TestDrainOnTheOnlyNodeDoesNotWait(t *testing.T) {
	draining(t, func(t *testing.T, s *server, elapsed drainTimer) {
		alone := whole(6, terminating())
		alone.Peers = []link.Peer{{Name: "n1"}}
		s.tell(alone)
		synctest.Wait()
		if took := elapsed(t.Context(), "u1"); took != 0 {
			t.Errorf("drained after %s, want at once", took)
		}
	})
}

// Many servers drop the requests that they have not read yet when they are told to stop.
func TestDrainLetsAPodReadTheLastRequestsOfTheRouter(t *testing.T) {
	draining(t, func(t *testing.T, s *server, elapsed drainTimer) {
		alone := whole(6, terminating())
		alone.Peers = []link.Peer{{Name: "n1"}}
		alone.Hosts = []ingress.Host{{Name: "web.example.com", Port: 80}}
		s.tell(alone)
		synctest.Wait()
		if took := elapsed(t.Context(), "u1"); took != otherNodes {
			t.Errorf("drained after %s, want %s", took, otherNodes)
		}
	})
}

// terminating returns the EndpointSlice of the terminating Pod "u1".
func terminating() discoveryv1.EndpointSlice {
	s := slice("web-1", "10.0.0.2", "u1", false)
	*s.Endpoints[0].Conditions.Terminating = true
	return s
}
