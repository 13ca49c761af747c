package server

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/link/linktest"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/server/pki"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// cable carries the agents' connections. While it is cut, all of them end and no new ones begin.
type cable struct {
	mu    sync.Mutex
	cut   bool
	conns []net.Conn // guarded by mu
}

func (c *cable) dial(ctx context.Context, network, address string) (net.Conn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cut {
		return nil, &net.OpError{Op: "dial", Net: network, Err: net.ErrClosed}
	}
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err == nil {
		c.conns = append(c.conns, conn)
	}
	return conn, err
}

func (c *cable) pull() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cut = true
	for _, conn := range c.conns {
		conn.Close()
	}
	c.conns = nil
}

func (c *cable) mend() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cut = false
}

// fleet runs n agents without engines, which all connect at once.
func fleet(t testing.TB, s *server, n int, through *cable) []*linktest.Agent {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	agents := make([]*linktest.Agent, n)
	for i := range agents {
		name := fmt.Sprintf("n%03d", i)
		identity := s.authority.Renewing(pki.Identity{
			Name:    name,
			Machine: name,
			Group:   pki.GroupNodes,
			Hosts:   []string{pki.NodeHost(name)},
		})
		transport := &http.Transport{
			TLSClientConfig:   identity.ToServers(),
			ForceAttemptHTTP2: true,
			DialContext:       through.dial,
		}
		agents[i] = &linktest.Agent{
			Name:    name,
			Cluster: tables.Cluster(s.store.View()).Name,
			Server:  "https://" + s.reachable,
			Client:  &http.Client{Transport: transport},
			Address: linktest.Address(i),
			Start:   10 * time.Millisecond,
		}
		all.Go(func() { agents[i].Run(ctx); transport.CloseIdleConnections() })
	}
	t.Cleanup(func() {
		cancel()
		all.Wait()
	})
	return agents
}

// turns watches a follower's store. It counts how often each Pod became Ready, by uid, and lists the Pods that stopped
// being Ready.
type turns struct {
	mu    sync.Mutex
	ready map[types.UID]int
	lost  []string
}

func followTurns(t *testing.T, s *server) *turns {
	seen := &turns{ready: map[types.UID]int{}}
	feed := state.Changes[*corev1.Pod](s.store, s.store.View().Version)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() {
		buf := make([]state.Change[*corev1.Pod], 64)
		for {
			n, err := feed.Next(ctx, buf)
			if err != nil {
				done <- err
				return
			}
			seen.take(buf[:n])
		}
	}()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != context.Canceled {
			t.Errorf("changes were missed: %v", err)
		}
	})
	return seen
}

func (s *turns) take(changes []state.Change[*corev1.Pod]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range changes {
		was, is := c.Old != nil && object.PodReady(c.Old), c.New != nil && object.PodReady(c.New)
		if is && !was {
			s.ready[c.New.UID]++
		} else if was && c.New != nil && !is {
			s.lost = append(s.lost, c.New.Name)
		}
	}
}

// once fails the test unless n Pods became Ready exactly once.
func (s *turns) once(t *testing.T, n int) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.ready, func(_ types.UID, times int) bool { n--; return times == 1 })
	if n != 0 || len(s.ready) > 0 || len(s.lost) > 0 {
		t.Errorf("%d Pods did not become Ready, these did more than once: %v; these ceased to be: %v",
			n, s.ready, s.lost)
	}
}

const fleetNodes = 50

// large is web with n replicas.
func large(n int) string {
	return strings.Replace(web, "replicas: 3", fmt.Sprintf("replicas: %d", n), 1)
}

// newFleet starts a server that a fleet has joined, without any Pods.
func newFleet(t *testing.T, through *cable) (*site, *server, []*linktest.Agent) {
	t.Helper()
	s := newSite(t, map[string]string{"nothing.yaml": "# nothing yet\n"})
	running, _ := s.control(t)
	until(t, running, "the cluster is known", func(r state.Reader) bool { return state.Len[*object.Cluster](r) == 1 })
	agents := fleet(t, running, fleetNodes, through)
	until(t, running, "every node is there", func(r state.Reader) bool {
		return state.Len[*corev1.Node](r) == fleetNodes
	})
	return s, running, agents
}

func TestFiftyAgentsReportEachPodReadyOnce(t *testing.T) {
	s, running, _ := newFleet(t, &cable{})
	seen := followTurns(t, running)
	s.commit(t, map[string]string{"web.yaml": large(500)})
	until(t, running, "500 Pods run", converged(500))
	seen.once(t, 500)
}

// All nodes register at the same moment.
func TestNoTwoNodesShareARange(t *testing.T) {
	_, running, _ := newFleet(t, &cable{})
	owner := map[string]string{}
	for node := range state.List[*corev1.Node](running.store.View(), "") {
		if other, taken := owner[node.Spec.PodCIDR]; taken {
			t.Errorf("nodes %s and %s have the same range, %s", other, node.Name, node.Spec.PodCIDR)
		}
		owner[node.Spec.PodCIDR] = node.Name
	}
}

// Agents catch up on every change that happened while they could not reach the server.
func TestAgentsThatWereCutOffMissNothing(t *testing.T) {
	var line cable
	s, running, agents := newFleet(t, &line)
	s.commit(t, map[string]string{"web.yaml": large(500)})
	until(t, running, "500 Pods run", converged(500))
	line.pull()
	changed := 0
	for _, a := range agents {
		if ready := a.ReadyPods(); len(ready) > 0 {
			a.SetNotReady(ready[0], "while cut off")
			changed++
		}
	}
	s.commit(t, map[string]string{"web.yaml": large(700)})
	until(t, running, "200 more are bound", func(r state.Reader) bool { return bound(r) == 700 })
	if changed == 0 || told(running.store.View()) != 0 {
		t.Fatalf("%d changes, of which %d were reported although the cable is cut", changed, told(running.store.View()))
	}
	line.mend()
	until(t, running, "all but those that changed are Ready", func(r state.Reader) bool {
		return readyCount(r) == 700-changed && told(r) == changed
	})
}

func bound(r state.Reader) (n int) {
	for pod := range state.List[*corev1.Pod](r, "") {
		if pod.Spec.NodeName != "" {
			n++
		}
	}
	return n
}

func readyCount(r state.Reader) (n int) {
	for pod := range state.List[*corev1.Pod](r, "") {
		if object.PodReady(pod) {
			n++
		}
	}
	return n
}

// told counts the Pods whose change during the cut has been reported.
func told(r state.Reader) (n int) {
	for pod := range state.List[*corev1.Pod](r, "") {
		for _, c := range pod.Status.Conditions {
			if c.Type == corev1.PodReady && c.Message == "while cut off" {
				n++
			}
		}
	}
	return n
}
