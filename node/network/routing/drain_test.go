package routing

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

// A node that shuts down knows first that its Pods are not ready. The other nodes keep sending until servers notify
// them.
func TestWithdrawWaitsUntilOtherNodesKnow(t *testing.T) {
	withFollower(t, "", func(t *testing.T, s *fakeServer, f *Follower, r *fakeRouter) {
		all := fullResponse(5, slice("web-1", "10.0.0.2", "u1", true))
		all.Peers = []nodeproto.Peer{{Name: "n1"}, {Name: "n2"}}
		s.send(all)
		r.want(t, "Whole, web=10.0.0.2 up")
		f.SetLocalPod("u1", LocalPod{})
		r.want(t, "web=10.0.0.2 down")
		time.AfterFunc(time.Second, func() { s.send(updateResponse(6, slice("web-1", "10.0.0.2", "u1", false))) })
		start := time.Now()
		f.Withdraw(t.Context(), "u1")
		if took, want := time.Since(start), time.Second+propagationDelay; took != want {
			t.Errorf("withdrawn after %s, want %s", took, want)
		}
	})
}

// drainTimer calls Drain for a Pod and returns how long that took.
type drainTimer func(ctx context.Context, uid types.UID) time.Duration

// withDrainablePod runs a Follower on n1, with n2 beside it, where web has its endpoint "u1".
func withDrainablePod(t *testing.T, test func(t *testing.T, s *fakeServer, elapsed drainTimer)) {
	t.Helper()
	withFollower(t, "", func(t *testing.T, s *fakeServer, f *Follower, r *fakeRouter) {
		f.Drain(t.Context(), "u1") // returns immediately: no Service is known yet
		all := fullResponse(5, slice("web-1", "10.0.0.2", "u1", true))
		all.Peers = []nodeproto.Peer{{Name: "n1"}, {Name: "n2"}}
		s.send(all)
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
		"soon":                        {until: time.Second, want: time.Second + propagationDelay},
		"late, so others may be late": {until: 3 * propagationDelay, want: 6 * propagationDelay},
	} {
		t.Run(name, func(t *testing.T) {
			withDrainablePod(t, func(t *testing.T, s *fakeServer, elapsed drainTimer) {
				time.AfterFunc(tc.until, func() { s.send(updateResponse(6, slice("web-1", "10.0.0.2", "u1", false))) })
				if took := elapsed(t.Context(), "u1"); took != tc.want {
					t.Errorf("drained after %s, want %s", took, tc.want)
				}
			})
		})
	}
}

func TestDrainDoesNotWaitForAPodWithoutServices(t *testing.T) {
	withDrainablePod(t, func(t *testing.T, _ *fakeServer, elapsed drainTimer) {
		if took := elapsed(t.Context(), "unused"); took != 0 {
			t.Errorf("drained after %s, want immediately", took)
		}
	})
}

// This node may have heard before the others that the Pod is terminating.
func TestDrainOfATerminatingPodWaitsForOtherNodes(t *testing.T) {
	withDrainablePod(t, func(t *testing.T, s *fakeServer, elapsed drainTimer) {
		s.send(updateResponse(6, terminatingSlice()))
		synctest.Wait()
		if took := elapsed(t.Context(), "u1"); took != propagationDelay {
			t.Errorf("drained after %s, want %s", took, propagationDelay)
		}
	})
}

func TestDrainStopsWithContext(t *testing.T) {
	withDrainablePod(t, func(t *testing.T, _ *fakeServer, elapsed drainTimer) {
		ctx, stop := context.WithTimeout(t.Context(), 3*time.Second)
		defer stop()
		if took := elapsed(ctx, "u1"); took != 3*time.Second {
			t.Errorf("drained after %s although the Service still sends connections, want 3s", took)
		}
	})
}

func TestDrainOnTheOnlyNodeDoesNotWait(t *testing.T) {
	withDrainablePod(t, func(t *testing.T, s *fakeServer, elapsed drainTimer) {
		alone := fullResponse(6, terminatingSlice())
		alone.Peers = []nodeproto.Peer{{Name: "n1"}}
		s.send(alone)
		synctest.Wait()
		if took := elapsed(t.Context(), "u1"); took != 0 {
			t.Errorf("drained after %s, want immediately", took)
		}
	})
}

// terminatingSlice returns the EndpointSlice of the terminating Pod "u1".
func terminatingSlice() discoveryv1.EndpointSlice {
	s := slice("web-1", "10.0.0.2", "u1", false)
	*s.Endpoints[0].Conditions.Terminating = true
	return s
}
