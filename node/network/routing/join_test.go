package routing

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// responseWithNames is like fullResponse for a Service of Compose.
func responseWithNames(slices ...discoveryv1.EndpointSlice) nodeproto.NetworkResponse {
	all := fullResponse(5, slices...)
	all.Services[0].Annotations = map[string]string{dockeropts.NamesAnnotation: "{}"}
	all.Services[0].Spec.PublishNotReadyAddresses = true
	return all
}

func TestWaitForNamesEndsWithTheRoutersOrTheTimeout(t *testing.T) {
	withFollower(t, "", func(t *testing.T, s *fakeServer, f *Follower, _ *fakeRouter) {
		s.send(responseWithNames())
		time.AfterFunc(time.Second, func() { s.send(updateResponse(6, slice("web-1", "10.0.0.2", "u1", true))) })
		for _, tc := range []struct {
			address string
			want    time.Duration
		}{{"10.0.0.2", time.Second}, {"10.0.0.2", 0}, {"10.0.0.3", joinTimeout}} {
			start := time.Now()
			if f.WaitForNames(t.Context(), "u1", tc.address); time.Since(start) != tc.want {
				t.Errorf("waited %s for %s, want %s", time.Since(start), tc.address, tc.want)
			}
		}
	})
}

// The name of a Compose service resolves to a Pod for as long as that runs. Its clients are held once servers call it
// terminating or paused.
func TestComposePodStopsOnlyAfterServersHaveSaidSo(t *testing.T) {
	paused := slice("web-1", "10.0.0.2", "u1", true)
	paused.Annotations = map[string]string{traffic.PausedAnnotation: "10.0.0.2"}
	terminating := slice("web-1", "10.0.0.2", "u1", true)
	terminating.Endpoints[0].Conditions.Terminating = new(true)
	for name, tc := range map[string]struct {
		local LocalPod
		next  discoveryv1.EndpointSlice // after a second
		want  time.Duration
	}{
		"deleted":   {LocalPod{Ready: true}, terminating, time.Second},
		"paused":    {LocalPod{IsPaused: true, Address: "10.0.0.2"}, paused, time.Second},
		"not ready": {LocalPod{}, terminating, 0},
	} {
		withFollower(t, "", func(t *testing.T, s *fakeServer, f *Follower, _ *fakeRouter) {
			s.send(responseWithNames(slice("web-1", "10.0.0.2", "u1", true)))
			f.SetLocalPod("u1", tc.local)
			synctest.Wait()
			start := time.Now()
			defer time.AfterFunc(time.Second, func() { s.send(updateResponse(6, tc.next)) }).Stop()
			f.Withdraw(t.Context(), "u1")
			f.Drain(t.Context(), "u1")
			if took := time.Since(start); took != tc.want {
				t.Errorf("%s: waited for %s, want %s", name, took, tc.want)
			}
		})
	}
}

func TestP5NamesAndPoliciesFollowNewAddressesWithoutServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var applied atomic.Value
		apply := func(_ context.Context, n *nodeproto.Network, changed nodeproto.NetworkChange) error {
			key := types.NamespacedName{Namespace: "a", Name: "web"}
			if p := n.Policies[key]; changed.Full || changed.Policies {
				name := n.Slices[key]["web-1"].Endpoints[0].Addresses
				applied.Store(fmt.Sprint(name, p.Pods, (*p.Ingress)[0].Addresses))
			}
			return nil
		}
		s := &fakeServer{}
		f := startFollower(t, Config{Subscribers: []Subscriber{{Name: "policies", Apply: apply}}}, s)
		all := responseWithNames(slice("web-1", "10.0.0.2", "u1", true), slice("web-2", "10.0.0.3", "u2", true))
		rules := []nodeproto.PolicyRule{{Addresses: []string{"10.0.0.3", "10.0.1.2"}}}
		all.Policies = []nodeproto.Policy{{Namespace: "a", Name: "web", Pods: []string{"10.0.0.2"}, Ingress: &rules}}
		s.send(all)
		synctest.Wait()
		for _, step := range []struct {
			uid           types.UID
			address, want string
		}{
			{"u1", "10.0.0.3", "[10.0.0.3] [10.0.0.3] [10.0.1.2]"},
			{"u2", "10.0.0.2", "[10.0.0.3] [10.0.0.3] [10.0.0.2 10.0.1.2]"},
		} {
			f.SetLocalPod(step.uid, LocalPod{Address: step.address})
			if synctest.Wait(); applied.Load() != step.want {
				t.Errorf("%s at %s: %s, want %s", step.uid, step.address, applied.Load(), step.want)
			}
		}
	})
}
