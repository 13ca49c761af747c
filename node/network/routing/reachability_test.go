package routing

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

// fakeLAN is a network of hosts, some of which reply to pings.
type fakeLAN struct {
	mu        sync.Mutex
	reachable map[netip.Addr]bool // guarded by mu
	broken    error               // guarded by mu
}

func (l *fakeLAN) set(host string, answers bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reachable[netip.MustParseAddr(host)] = answers
}

func (l *fakeLAN) ping(ctx context.Context, hosts []netip.Addr, wait time.Duration) (map[netip.Addr]bool, error) {
	backoff.Sleep(ctx, wait)
	l.mu.Lock()
	defer l.mu.Unlock()
	answered := map[netip.Addr]bool{}
	for _, host := range hosts {
		answered[host] = l.reachable[host]
	}
	return answered, l.broken
}

const (
	host2 = "192.0.2.2"
	host3 = "192.0.2.3"
)

// onNode returns an EndpointSlice with one endpoint on a node.
func onNode(name, address, node string) discoveryv1.EndpointSlice {
	s := slice(name, address, name, true)
	s.Endpoints[0].NodeName = &node
	s.Ports = []discoveryv1.EndpointPort{{}}
	return s
}

// withPeers runs a Follower on n1. The other nodes, n2 and n3, each have an endpoint of the Service web. change
// modifies what the server says.
func withPeers(
	t *testing.T, change func(*nodeproto.NetworkResponse),
	test func(t *testing.T, l *fakeLAN, s *fakeServer, r *fakeRouter),
) {
	l := &fakeLAN{reachable: map[netip.Addr]bool{}}
	l.set(host2, true)
	l.set(host3, true)
	withFollowerConfig(t, Config{Ping: l.ping}, func(t *testing.T, s *fakeServer, _ *Follower, r *fakeRouter) {
		all := fullResponse(5, onNode("web-2", "10.0.2.2", "n2"), onNode("web-3", "10.0.3.2", "n3"))
		all.Peers = []nodeproto.Peer{
			{Name: "n1", Address: "192.0.2.1"},
			{Name: "n2", Address: host2},
			{Name: "n3", Address: host3},
		}
		change(&all)
		s.send(all)
		r.want(t, "Whole, web=10.0.2.2 up, web=10.0.3.2 up")
		time.Sleep(2*pingInterval + pingInterval/2) // virtual time; all nodes have replied, and a round is half over
		test(t, l, s, r)
	})
}

func unchanged(*nodeproto.NetworkResponse) {}

func TestFailoverAvoidsUnreachableNode(t *testing.T) {
	withPeers(t, unchanged, func(t *testing.T, l *fakeLAN, _ *fakeServer, r *fakeRouter) {
		l.set(host2, false)
		time.Sleep((failureThreshold - 1) * pingInterval)
		r.want(t)
		time.Sleep(pingInterval)
		r.want(t, "web=10.0.2.2 down, web=10.0.3.2 up")
		l.set(host2, true)
		time.Sleep((successThreshold - 1) * pingInterval)
		r.want(t)
		time.Sleep(pingInterval)
		r.want(t, "web=10.0.2.2 up, web=10.0.3.2 up")
	})
}

func TestReachabilityToleratesPacketLoss(t *testing.T) {
	withPeers(t, unchanged, func(t *testing.T, l *fakeLAN, _ *fakeServer, r *fakeRouter) {
		for range 5 {
			l.set(host2, false)
			time.Sleep((failureThreshold - 1) * pingInterval)
			l.set(host2, true)
			time.Sleep(pingInterval)
		}
		r.want(t)
	})
}

// A port keeps its endpoints if none of them can be reached: this node's own connection may be the problem.
func TestFailoverKeepsLastEndpoint(t *testing.T) {
	withPeers(t, unchanged, func(t *testing.T, l *fakeLAN, s *fakeServer, r *fakeRouter) {
		l.set(host2, false)
		l.set(host3, false)
		time.Sleep(failureThreshold * pingInterval)
		r.want(t, "web=10.0.2.2 up, web=10.0.3.2 up")
		l.set(host3, true)
		time.Sleep(successThreshold * pingInterval)
		r.want(t, "web=10.0.2.2 down, web=10.0.3.2 up")
		unready := onNode("web-3", "10.0.3.2", "n3")
		no := false
		unready.Endpoints[0].Conditions.Ready = &no
		unready.Endpoints[0].Conditions.Serving = &no
		s.send(updateResponse(6, unready))
		r.want(t, "web=10.0.2.2 up, web=10.0.3.2 down")
	})
	other := "other"
	renamed := func(all *nodeproto.NetworkResponse) { all.EndpointSlices[1].Ports[0].Name = &other }
	withPeers(t, renamed, func(t *testing.T, l *fakeLAN, _ *fakeServer, r *fakeRouter) {
		l.set(host2, false)
		time.Sleep(failureThreshold * pingInterval)
		r.want(t, "web=10.0.2.2 up, web=10.0.3.2 up") // an endpoint of another port is no substitute
	})
}

// Clients of these Services choose among all endpoints themselves.
func TestFailoverSkipsClientBalancedServices(t *testing.T) {
	headless := func(all *nodeproto.NetworkResponse) { all.Services[0].Spec.ClusterIP = corev1.ClusterIPNone }
	publishing := func(all *nodeproto.NetworkResponse) { all.Services[0].Spec.PublishNotReadyAddresses = true }
	unknown := func(all *nodeproto.NetworkResponse) { all.Services = nil }
	for name, change := range map[string]func(*nodeproto.NetworkResponse){
		"headless":               headless,
		"publishes unready Pods": publishing,
		"not known":              unknown,
	} {
		t.Run(name, func(t *testing.T) {
			withPeers(t, change, func(t *testing.T, l *fakeLAN, _ *fakeServer, r *fakeRouter) {
				l.set(host2, false)
				time.Sleep(failureThreshold * pingInterval)
				r.want(t, "web=10.0.2.2 up, web=10.0.3.2 up")
			})
		})
	}
}

// A node that has never replied may be behind a firewall. One with a new address counts as a new node.
func TestReachabilityIgnoresNodeThatNeverReplied(t *testing.T) {
	withPeers(t, unchanged, func(t *testing.T, l *fakeLAN, s *fakeServer, r *fakeRouter) {
		l.set(host2, false)
		time.Sleep(failureThreshold * pingInterval)
		r.want(t, "web=10.0.2.2 down, web=10.0.3.2 up")
		moved := nodeproto.Peer{Name: "n2", Address: "192.0.2.9"}
		s.send(nodeproto.NetworkResponse{Store: "s", Version: 6, Peers: []nodeproto.Peer{moved}})
		r.want(t, "Peers")
		time.Sleep(2 * pingInterval)
		r.want(t, "web=10.0.2.2 up, web=10.0.3.2 up")
		time.Sleep(time.Minute)
		r.want(t)
	})
}

func TestReachabilityIgnoresPingErrors(t *testing.T) {
	withPeers(t, unchanged, func(t *testing.T, l *fakeLAN, _ *fakeServer, r *fakeRouter) {
		l.mu.Lock()
		l.broken = errors.New("no socket")
		l.mu.Unlock()
		l.set(host2, false)
		time.Sleep(time.Minute)
		synctest.Wait()
		r.want(t)
	})
}

func TestPingsBeginWithSecondNode(t *testing.T) {
	var rounds atomic.Int32
	ping := func(ctx context.Context, _ []netip.Addr, wait time.Duration) (map[netip.Addr]bool, error) {
		rounds.Add(1)
		backoff.Sleep(ctx, wait)
		return nil, nil
	}
	withFollowerConfig(t, Config{Ping: ping}, func(t *testing.T, s *fakeServer, _ *Follower, _ *fakeRouter) {
		s.send(fullResponse(5))
		time.Sleep(time.Second)
		if rounds.Load() != 0 {
			t.Errorf("%d rounds without another node, want none", rounds.Load())
		}
		s.send(nodeproto.NetworkResponse{Store: "s", Version: 6, Peers: []nodeproto.Peer{{Name: "n2", Address: host2}}})
		time.Sleep(pingInterval / 2)
		if rounds.Load() != 1 {
			t.Errorf("%d rounds after a node has joined, want 1", rounds.Load())
		}
	})
}
