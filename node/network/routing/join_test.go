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

func TestDrainDoesNotWaitForNames(t *testing.T) {
	withFollower(t, "", func(t *testing.T, s *fakeServer, f *Follower, r *fakeRouter) {
		s.send(responseWithNames(slice("web-1", "10.0.0.2", "u1", true)))
		r.want(t, "Whole, web=10.0.0.2 up")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		f.Drain(ctx, "u1")
		if f.Withdraw(ctx, "u1"); ctx.Err() != nil {
			t.Error("waited for a Service that lists every running Pod")
		}
	})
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
		f := startFollower(t, Config{Routers: []Router{{Name: "policies", Apply: apply}}}, s)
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
