package routing

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

// Every router gets all kinds of objects in the network, including unchanged ones.
func TestRoutersGetFullNetwork(t *testing.T) {
	type content struct{ Peers, Services, SlicesOf, Policies int }
	var got content
	count := func(_ context.Context, n *nodeproto.Network, _ nodeproto.NetworkChange) error {
		got = content{len(n.Peers), len(n.Services), len(n.Slices), len(n.Policies)}
		return nil
	}
	synctest.Test(t, func(t *testing.T) {
		s := &fakeServer{}
		startFollower(t, Config{Subscribers: []Subscriber{{Name: "count", Apply: count}}}, s)
		want := func(what string, want content) {
			t.Helper()
			synctest.Wait()
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("%s (-want +got):\n%s", what, diff)
			}
		}
		all := fullResponse(5, slice("web-1", "10.0.0.2", "u1", true))
		all.Peers = []nodeproto.Peer{{Name: "n1"}}
		all.Policies = []nodeproto.Policy{{Namespace: "a", Name: "deny"}}
		s.send(all)
		want("everything", content{1, 1, 1, 1})
		s.send(nodeproto.NetworkResponse{Store: "s", Version: 6, Peers: []nodeproto.Peer{{Name: "n2"}}})
		want("a new peer", content{2, 1, 1, 1})
		s.send(deleteResponse("s", 7, "web-1"))
		want("the last EndpointSlice is gone", content{2, 1, 0, 1})
	})
}

func TestServicesAreSortedByName(t *testing.T) {
	withFollower(t, "", func(t *testing.T, s *fakeServer, f *Follower, _ *fakeRouter) {
		all := fullResponse(5)
		all.Services = nil
		for _, name := range []string{"d", "b", "e", "a", "c"} {
			all.Services = append(all.Services,
				corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: name}},
				corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "other", Name: name}})
		}
		s.send(all)
		synctest.Wait()
		var names string
		services, _ := f.Services("a")
		for _, svc := range services {
			names += svc.Name
		}
		if names != "abcde" {
			t.Errorf("Services of the namespace are %s, want abcde", names)
		}
	})
}

// A server without changes sends an empty response. That does not mean that there are no Services.
func TestFollowerIgnoresEmptyResponse(t *testing.T) {
	withFollower(t, "", func(t *testing.T, _ *fakeServer, f *Follower, r *fakeRouter) {
		time.Sleep(3 * pollWait) // virtual time
		if _, known := f.Services("a"); known {
			t.Error("Services are known although no server has sent any")
		}
		r.want(t)
	})
}

func TestProblemCallbackRunsOncePerChange(t *testing.T) {
	calls := 0
	cfg := Config{OnProblemChange: func() { calls++ }}
	withFollowerConfig(t, cfg, func(t *testing.T, s *fakeServer, _ *Follower, r *fakeRouter) {
		want := func(what string, want int) {
			t.Helper()
			time.Sleep(3 * resyncPeriod) // virtual time
			synctest.Wait()
			if calls != want {
				t.Errorf("%s: Troubled was called %d times, want %d", what, calls, want)
			}
		}
		s.send(fullResponse(5))
		want("all is well", 0)
		r.failWith(errors.New("no nft"))
		want("the router keeps failing", 1)
		r.failWith(errors.New("no memory"))
		want("it fails for another reason", 2)
		r.failWith(nil)
		want("it succeeds", 3)
	})
}

// Even after an earlier long outage, a node must notice quickly when a short one ends.
func TestPollBackoffResetsAfterSuccess(t *testing.T) {
	withFollower(t, "", func(t *testing.T, s *fakeServer, _ *Follower, _ *fakeRouter) {
		s.setDown(true)
		time.Sleep(5 * maxRetry) // virtual time
		s.setDown(false)
		time.Sleep(maxRetry + 2*pollWait)
		s.setDown(true)
		time.Sleep(2 * pollWait)
		s.mu.Lock()
		defer s.mu.Unlock()
		shortest := time.Duration(maxRetry)
		for i := range s.times[1:] {
			if s.times[i].After(s.times[0].Add(5 * maxRetry)) {
				shortest = min(shortest, s.times[i+1].Sub(s.times[i]))
			}
		}
		if shortest > firstRetry {
			t.Errorf("the shortest retry of the second outage came after %s, want %s", shortest, firstRetry)
		}
	})
}

func TestRemovedPodExpires(t *testing.T) {
	publish := func(s *fakeServer, version uint64, address string) {
		s.send(updateResponse(version, slice("web-1", address, "u1", true)))
	}
	withFollower(t, "", func(t *testing.T, s *fakeServer, f *Follower, r *fakeRouter) {
		s.send(fullResponse(5, slice("web-1", "10.0.0.2", "u1", true)))
		r.want(t, "Whole, web=10.0.0.2 up")
		f.RemoveLocalPod("u1") // without SetLocalPod before: the agent has just started
		r.want(t, "web=10.0.0.2 down")
		time.Sleep(removedPodTTL / 2) // virtual time
		publish(s, 6, "10.0.0.3")
		r.want(t, "web=10.0.0.3 down")
		time.Sleep(removedPodTTL/2 + 2*resyncPeriod)
		publish(s, 7, "10.0.0.4")
		r.want(t, "web=10.0.0.4 up")
	})
	withFollower(t, "", func(t *testing.T, s *fakeServer, f *Follower, r *fakeRouter) {
		s.send(fullResponse(5, slice("web-1", "10.0.0.2", "u1", true)))
		r.want(t, "Whole, web=10.0.0.2 up")
		f.RemoveLocalPod("u1")
		f.SetLocalPod("u1", LocalPod{Ready: false}) // it exists after all
		r.want(t, "web=10.0.0.2 down")
		time.Sleep(removedPodTTL + 2*resyncPeriod)
		publish(s, 6, "10.0.0.3")
		r.want(t, "web=10.0.0.3 down")
	})
}

func TestOnlyARouterThatComesAfterAnotherWaitsForIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		finished := make(chan string, 3)
		router := func(name, after string, duration time.Duration) Subscriber {
			apply := func(context.Context, *nodeproto.Network, nodeproto.NetworkChange) error {
				time.Sleep(duration) // virtual time
				finished <- name
				return nil
			}
			return Subscriber{Name: name, After: []string{after}, Apply: apply}
		}
		s := &fakeServer{}
		slow, other := router("slow", "", 2*time.Second), router("other", "", time.Second)
		startFollower(t, Config{Subscribers: []Subscriber{slow, router("next", "slow", 0), other}}, s)
		s.send(fullResponse(5))
		got := []string{<-finished, <-finished, <-finished}
		if diff := cmp.Diff([]string{"other", "slow", "next"}, got); diff != "" {
			t.Error(diff)
		}
	})
}
