package server

import (
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// nodeUnreachable reports whether a node and all its Pods were marked unreachable.
func nodeUnreachable(name string) func(state.Reader) bool {
	return func(r state.Reader) bool {
		node, ok := state.Get[*corev1.Node](r, state.Key{Name: name})
		if !ok || !object.NodeUnreachable(node) || len(node.Spec.Taints) != 2 {
			return false
		}
		for pod := range state.List[*corev1.Pod](r, "") {
			if podstatus.PodReady(pod) && pod.Spec.NodeName == name {
				return false
			}
		}
		return true
	}
}

// expireHeartbeat makes the server believe that it last heard from a node a minute ago.
func (s *server) expireHeartbeat(t *testing.T, name string) {
	t.Helper()
	s.heartbeats.Term().Record(name, time.Now().Add(-time.Minute))
	if _, err := s.store.Update(t.Context(), func(tx *state.Txn) error { // triggers a check of the node
		node, _ := state.Get[*corev1.Node](tx, state.Key{Name: name})
		node = node.DeepCopy()
		node.Labels["looked"] = "at"
		tx.Update(node)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}

// A silent node is marked unreachable. When its agent comes back, it still has its Pods, and no container was touched.
func TestUnreachableNodeKeepsItsPods(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"nodes.yaml": twoNodes})
	running, _ := s.startServer(t)
	until(t, running, "the cluster is known", func(r state.Reader) bool { return state.Len[*object.Cluster](r) == 1 })
	token := s.token(t, join.TokenRequest{Role: object.RoleAgent})
	m := newTestNode(t, "n2")
	for _, other := range []string{"n1", "n3"} {
		newTestNode(t, other).startAgent(t, running, token)
	}
	stop := m.startAgent(t, running, token)
	until(t, running, "three nodes are Ready", nodesReady("n1", "n2", "n3"))
	s.commit(t, map[string]string{"web.yaml": web}) // by now there are three nodes to spread over
	until(t, running, "3 Pods run", servertest.Converged(3))
	before, calls := servertest.UIDs(running.store.View()), len(m.containerCalls())
	if calls == 0 {
		t.Fatal("the machine runs nothing: the test proves nothing")
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	running.expireHeartbeat(t, "n2")
	until(t, running, "the node is marked unreachable", nodeUnreachable("n2"))
	m.startAgent(t, running, "")
	until(t, running, "three nodes are Ready again", nodesReady("n1", "n2", "n3"))
	until(t, running, "every Pod is Ready again", func(r state.Reader) bool {
		for pod := range state.List[*corev1.Pod](r, "") {
			if !podstatus.PodReady(pod) {
				return false
			}
		}
		return !slices.ContainsFunc(slices.Collect(state.List[*corev1.Node](r, "")), func(n *corev1.Node) bool {
			return len(n.Spec.Taints) > 0
		})
	})
	if after := servertest.UIDs(running.store.View()); !slices.Equal(before, after) {
		t.Errorf("Pods %q, want the same as before: %q", after, before)
	}
	if again := m.containerCalls()[calls:]; len(again) > 0 {
		t.Errorf("touched: %v", again)
	}
}
