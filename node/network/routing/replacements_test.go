package routing

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

func awaiting(s discoveryv1.EndpointSlice) discoveryv1.EndpointSlice {
	r := traffic.Replacement{Ports: []traffic.AwaitedPort{{Number: 80, Target: 8080}}}
	s.Annotations = map[string]string{traffic.ReplacementAnnotation: r.String()}
	return s
}

func TestP5ReplacementEndsWithoutServers(t *testing.T) {
	for name, tc := range map[string]struct {
		successor LocalPod
		after     time.Duration
		isHeld    bool
	}{
		"it listens":              {successor: LocalPod{Ready: true, Ports: "8080"}},
		"it has another port yet": {successor: LocalPod{Ready: true, Ports: "9000"}, isHeld: true},
		"it is starting":          {after: time.Minute, isHeld: true},
		"the limit has passed":    {after: traffic.MaxReplacement + resyncPeriod},
	} {
		withFollower(t, "", func(t *testing.T, s *fakeServer, f *Follower, _ *fakeRouter) {
			s.send(fullResponse(5, awaiting(slice("web-1", "10.0.0.2", "u1", false))))
			f.SetLocalPod("u1", tc.successor)
			time.Sleep(tc.after)
			synctest.Wait()
			var got bool
			f.await(t.Context(), func() bool {
				got = f.view.ReplacementOf(types.NamespacedName{Namespace: "a", Name: "web"}).IsUnderWay()
				return true
			})
			if got != tc.isHeld {
				t.Errorf("%s: connections are held: %t, want %t", name, got, tc.isHeld)
			}
		})
	}
}

func TestAwaitRequestsWaitsForTheResponsesOfAHeldPod(t *testing.T) {
	request := runtime.Connection{Port: 8080, AwaitsResponse: true}
	next := runtime.Connection{Port: 8080, AwaitsResponse: true, Sent: 1, Received: 1}
	idle := runtime.Connection{Port: 8080, Sent: 1}
	responding := runtime.Connection{Port: 8080, IsResponding: true, Sent: 1}
	for name, tc := range map[string]struct {
		first, later runtime.Connection // it changes after a second
		want         time.Duration
	}{
		"a request":          {request, idle, time.Second},
		"one after another":  {request, next, time.Second},
		"a stream":           {next, next, maxReusedWait},
		"an idle connection": {idle, idle, 0},
		"a long response":    {request, responding, maxReusedWait},
	} {
		withFollower(t, "", func(t *testing.T, s *fakeServer, f *Follower, _ *fakeRouter) {
			s.send(fullResponse(5, awaiting(terminatingSlice())))
			synctest.Wait()
			start := time.Now()
			connections := func(runtime.Sandbox) ([]runtime.Connection, error) {
				if time.Since(start) >= time.Second {
					return []runtime.Connection{tc.later}, nil
				}
				return []runtime.Connection{tc.first}, nil
			}
			f.AwaitRequests(t.Context(), runtime.Sandbox{UID: "u1", IP: netip.MustParseAddr("10.0.0.2")}, connections)
			if took := time.Since(start).Truncate(listingBackoff.Max); took != tc.want {
				t.Errorf("%s: waited for %s, want %s", name, took, tc.want)
			}
		})
	}
}
