package server

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

const twoNodes = `apiVersion: v1
kind: Node
metadata: {name: n1}
---
apiVersion: v1
kind: Node
metadata: {name: n2}
`

// containerCalls lists the containers that the machine was told to start or stop.
func (m *testNode) containerCalls() []runtimetest.Call {
	return slices.DeleteFunc(m.host.Calls(), func(c runtimetest.Call) bool {
		return c.Method != "StartContainer" && c.Method != "StopContainer"
	})
}

func awaitsNode(node string) func(state.Reader) bool {
	return func(r state.Reader) bool {
		cluster := tables.Cluster(r)
		if cluster == nil {
			return false
		}
		c := apimeta.FindStatusCondition(cluster.Status.Conditions, object.Recovering)
		want := "waiting for known nodes to report their Pods: " + node + "; " + volumes.LostNodeAdvice
		return c != nil && c.Status == "True" && c.Message == want
	}
}

// untilPeerCount waits until a machine's agent has received a list with the given number of nodes.
func untilPeerCount(t *testing.T, m *testNode, nodes int) {
	t.Helper()
	deadline := time.After(hangTimeout)
	for !slices.Contains(m.peerCounts(), nodes) {
		select {
		case <-m.updated:
		case <-deadline:
			t.Fatalf("the numbers of nodes that the agent heard of are %d, want %d last", m.peerCounts(), nodes)
		}
	}
}

// A server that has lost its store starts and stops nothing until the declared nodes have reported what they run.
func TestRebuildWaitsForDeclaredNodes(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"nodes.yaml": twoNodes})
	running, stop := s.startServer(t)
	until(t, running, "the cluster is known", func(r state.Reader) bool { return state.Len[*object.Cluster](r) == 1 })
	token := s.token(t, join.TokenRequest{Role: object.RoleAgent})
	machines := []*testNode{newTestNode(t, "n1"), newTestNode(t, "n2")}
	var stops []func() error
	for _, m := range machines {
		stops = append(stops, m.startAgent(t, running, token))
	}
	until(t, running, "two nodes are Ready", nodesReady("n1", "n2"))
	s.commit(t, map[string]string{"web.yaml": web}) // only now, or the faster node would get all Pods
	until(t, running, "3 Pods run", servertest.Converged(3))
	before := servertest.UIDs(running.store.View())
	untilPeerCount(t, machines[0], 2)
	s.rebuild(t, append(stops, stop)...)
	calls := []int{len(machines[0].containerCalls()), len(machines[1].containerCalls())}

	running, _ = s.startServer(t)
	machines[0].startAgent(t, running, "")
	until(t, running, "the second node is waited for", awaitsNode("n2"))
	if n := state.Len[*corev1.Pod](running.store.View()); n == 0 || n == 3 {
		t.Errorf("%d Pods are known, want those of the first node: the test proves nothing", n)
	}
	machines[1].startAgent(t, running, "")
	until(t, running, "the same 3 Pods run", servertest.Converged(3))
	if after := servertest.UIDs(running.store.View()); !slices.Equal(before, after) {
		t.Errorf("Pods %q, want the same as before: %q", after, before)
	}
	told := machines[0].peerCounts()
	if at := slices.Index(told, 2); slices.ContainsFunc(told[at:], func(nodes int) bool { return nodes != 2 }) {
		t.Errorf("the numbers of nodes that the first machine heard of are %d, want only 2: it lost its routes", told)
	}
	for i, m := range machines {
		if calls := m.containerCalls()[calls[i]:]; len(calls) > 0 {
			t.Errorf("%s: %v", m.name, calls)
		}
	}
}

// rebuild stops a server and its agents, and deletes its store.
func (s *fixture) rebuild(t *testing.T, stops ...func() error) {
	t.Helper()
	for _, stop := range stops {
		if err := stop(); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.RemoveAll(filepath.Join(s.data, "raft")); err != nil {
		t.Fatal(err)
	}
}
