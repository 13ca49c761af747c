//go:build integration

package server

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto/agenttest"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

func (c *agentNetwork) partition() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cut = true
	for _, conn := range c.conns {
		conn.Close()
	}
	c.conns = nil
}

func (c *agentNetwork) heal() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cut = false
}

// readyTransitions watches a follower's store. It counts how often each Pod became Ready, by uid, and lists the Pods
// that stopped being Ready.
type readyTransitions struct {
	mu    sync.Mutex
	ready map[types.UID]int
	lost  []string
}

func watchReadyTransitions(t *testing.T, s *server) *readyTransitions {
	seen := &readyTransitions{ready: map[types.UID]int{}}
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
			seen.record(buf[:n])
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

func (s *readyTransitions) record(changes []state.Change[*corev1.Pod]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range changes {
		was, is := c.Old != nil && podstatus.PodReady(c.Old), c.New != nil && podstatus.PodReady(c.New)
		if is && !was {
			s.ready[c.New.UID]++
		} else if was && c.New != nil && !is {
			s.lost = append(s.lost, c.New.Name)
		}
	}
}

// checkReadyOnce fails the test unless n Pods became Ready exactly once.
func (s *readyTransitions) checkReadyOnce(t *testing.T, n int) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.ready, func(_ types.UID, times int) bool { n--; return times == 1 })
	if n != 0 || len(s.ready) > 0 || len(s.lost) > 0 {
		t.Errorf("%d Pods did not become Ready, these did more than once: %v; these stopped being: %v",
			n, s.ready, s.lost)
	}
}

// The size of a fleet, and how many Pods it runs at first.
const (
	fleetNodes = 50
	fleetPods  = 10 * fleetNodes
)

// webWithReplicas is web with n replicas.
func webWithReplicas(n int) string {
	return strings.Replace(web, "replicas: 3", fmt.Sprintf("replicas: %d", n), 1)
}

// newFleet starts a server that a fleet has joined, without any Pods.
func newFleet(t *testing.T, through *agentNetwork) (*fixture, *server, []*agenttest.Agent) {
	t.Helper()
	s := newFixture(t, map[string]string{"nothing.yaml": "# nothing yet\n"})
	running, _ := s.startServer(t)
	until(t, running, "the cluster is known", func(r state.Reader) bool { return state.Len[*object.Cluster](r) == 1 })
	agents := fleet(t, running, fleetNodes, through)
	until(t, running, "every node is there", func(r state.Reader) bool {
		return state.Len[*corev1.Node](r) == fleetNodes
	})
	return s, running, agents
}

func TestFleetReportsEachPodReadyOnce(t *testing.T) {
	t.Parallel()
	s, running, _ := newFleet(t, &agentNetwork{})
	seen := watchReadyTransitions(t, running)
	s.commit(t, map[string]string{"web.yaml": webWithReplicas(fleetPods)})
	until(t, running, "all Pods run", servertest.Converged(fleetPods))
	eventually(t, "the watch has not seen every Pod", func() bool {
		seen.mu.Lock()
		defer seen.mu.Unlock()
		return len(seen.ready) >= fleetPods
	})
	seen.checkReadyOnce(t, fleetPods)
}

// All nodes register at the same moment.
func TestPodCIDRsAreUnique(t *testing.T) {
	t.Parallel()
	_, running, _ := newFleet(t, &agentNetwork{})
	owner := map[string]string{}
	for node := range state.List[*corev1.Node](running.store.View(), "") {
		if other, taken := owner[node.Spec.PodCIDR]; taken {
			t.Errorf("nodes %s and %s have the same range, %s", other, node.Name, node.Spec.PodCIDR)
		}
		owner[node.Spec.PodCIDR] = node.Name
	}
}

// Agents catch up on every change that happened while they could not reach the server.
func TestAgentsCatchUpAfterPartition(t *testing.T) {
	t.Parallel()
	var line agentNetwork
	s, running, agents := newFleet(t, &line)
	s.commit(t, map[string]string{"web.yaml": webWithReplicas(fleetPods)})
	until(t, running, "all Pods run", servertest.Converged(fleetPods))
	line.partition()
	changed := 0
	for _, a := range agents {
		if ready := a.ReadyPods(); len(ready) > 0 {
			a.SetNotReady(ready[0], "while cut off")
			changed++
		}
	}
	scaled := fleetPods + 4*fleetNodes
	s.commit(t, map[string]string{"web.yaml": webWithReplicas(scaled)})
	until(t, running, "the new Pods are bound", func(r state.Reader) bool { return boundCount(r) == scaled })
	if reported := reportedAfterPartition(running.store.View()); changed == 0 || reported != 0 {
		t.Fatalf("%d changes, of which %d were reported during the partition", changed, reported)
	}
	line.heal()
	until(t, running, "all but those that changed are Ready", func(r state.Reader) bool {
		return servertest.ReadyCount(r) == scaled-changed && reportedAfterPartition(r) == changed
	})
}

func boundCount(r state.Reader) (n int) {
	for pod := range state.List[*corev1.Pod](r, "") {
		if pod.Spec.NodeName != "" {
			n++
		}
	}
	return n
}

// reportedAfterPartition counts the Pods whose change during the cut has been reported.
func reportedAfterPartition(r state.Reader) (n int) {
	for pod := range state.List[*corev1.Pod](r, "") {
		for _, c := range pod.Status.Conditions {
			if c.Type == corev1.PodReady && c.Message == "while cut off" {
				n++
			}
		}
	}
	return n
}
