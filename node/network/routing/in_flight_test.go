package routing

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

func TestAwaitRequestsWaitsOnlyForConnectionsOfOtherRouters(t *testing.T) {
	router, pod := netip.MustParseAddr("10.0.1.1"), netip.MustParseAddr("10.0.1.7")
	for name, tc := range map[string]struct {
		open runtime.Connection // for one second
		want time.Duration
	}{
		"a request":        {runtime.Connection{Peer: router, Port: 8080}, time.Second},
		"a finished one":   {runtime.Connection{Peer: router, Port: 8080, IsClosed: true}, 0},
		"another port":     {runtime.Connection{Peer: router, Port: 5432}, 0},
		"from another Pod": {runtime.Connection{Peer: pod, Port: 8080}, 0},
	} {
		withFollower(t, "", func(t *testing.T, s *fakeServer, f *Follower, _ *fakeRouter) {
			web := terminatingSlice()
			web.Ports = []discoveryv1.EndpointPort{{Port: new(int32(8080))}}
			all := fullResponse(5, web)
			all.Peers = []nodeproto.Peer{{Name: "n1"}, {Name: "n2", Router: true, PodCIDR: "10.0.1.0/24"}}
			rule := ingress.Rule{Backends: []ingress.Backend{{Namespace: "a", Service: "web"}}}
			all.Hosts = []ingress.Host{{Name: "web.example.com", Port: 80, Rules: []ingress.Rule{rule}}}
			s.send(all)
			synctest.Wait()

			start := time.Now()
			connections := func(runtime.Sandbox) ([]runtime.Connection, error) {
				if time.Since(start) >= time.Second {
					return nil, nil
				}
				return []runtime.Connection{tc.open}, nil
			}
			f.AwaitRequests(t.Context(), runtime.Sandbox{UID: "u1", IP: netip.MustParseAddr("10.0.0.2")}, connections)
			if took := time.Since(start).Truncate(listingBackoff.Max); took != tc.want {
				t.Errorf("%s: waited for %s, want %s", name, took, tc.want)
			}
		})
	}
}

func TestPausedPodIsMarkedBeforeTheServersKnow(t *testing.T) {
	pods, web := newLocalPods(wakeup.New()), slice("web-1", "10.0.0.2", "u1", true)
	pods.set("u1", LocalPod{IsPaused: true, Address: "10.0.0.2"}, time.Time{})
	for range 2 {
		web = *pods.overrideEndpoints(&web)
		if got := web.Annotations[traffic.PausedAnnotation]; got != "10.0.0.2" {
			t.Errorf("the paused addresses are %q", got)
		}
	}
}

func TestAwaitRequestsWaitsForWholeResponsesOfARedirectedPod(t *testing.T) {
	request := runtime.Connection{AwaitsResponse: true, Received: 1}
	responding := runtime.Connection{IsResponding: true, Sent: 1, Received: 1}
	idle := runtime.Connection{Sent: 1, Received: 1}
	second := runtime.Connection{AwaitsResponse: true, Sent: 1, Received: 2}
	answered := runtime.Connection{IsResponding: true, Sent: 2, Received: 2}
	third := runtime.Connection{IsResponding: true, Sent: 3, Received: 3}
	const step = 3 * time.Second
	for name, tc := range map[string]struct {
		states []runtime.Connection // one for each step; then the connection is closed
		steps  time.Duration
	}{
		"a long response":                      {[]runtime.Connection{request, responding, responding}, 3},
		"a connection that is kept":            {[]runtime.Connection{request, responding, idle}, 2},
		"a slow request on a kept connection":  {[]runtime.Connection{second, second}, 2},
		"another request on a kept connection": {[]runtime.Connection{request, second, answered}, 2},
		"quick requests on a kept connection":  {[]runtime.Connection{answered, third, third}, 1},
		"an idle connection":                   {[]runtime.Connection{idle}, 0},
	} {
		withFollower(t, "", func(t *testing.T, s *fakeServer, f *Follower, _ *fakeRouter) {
			all := fullResponse(5, terminatingSlice(), slice("web-2", "10.0.0.3", "u2", true))
			names := metav1.ObjectMeta{Namespace: "a", Name: "web"}
			names.Annotations = map[string]string{dockeropts.NamesAnnotation: "{}"}
			all.Services = []corev1.Service{{ObjectMeta: names}}
			s.send(all)
			synctest.Wait()

			start := time.Now()
			connections := func(runtime.Sandbox) ([]runtime.Connection, error) {
				if i := int(time.Since(start) / step); i < len(tc.states) {
					return []runtime.Connection{tc.states[i]}, nil
				}
				return nil, nil
			}
			f.AwaitRequests(t.Context(), runtime.Sandbox{UID: "u1", IP: netip.MustParseAddr("10.0.0.2")}, connections)
			if took := time.Since(start).Truncate(time.Second); took != tc.steps*step {
				t.Errorf("%s: waited for %s, want %s", name, took, tc.steps*step)
			}
		})
	}
}
