//go:build integration

package server

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// The first node to report reveals nothing about the others, especially if it is idle. A server that restarts in the
// meantime keeps waiting (P5, P6).
func TestRebuildWaitsForUndeclaredNodes(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	running, stop := s.startServer(t)
	until(t, running, "the cluster is known", func(r state.Reader) bool { return state.Len[*object.Cluster](r) == 1 })
	token := s.token(t, join.TokenRequest{Role: object.RoleAgent})
	busy, idle := newTestNode(t, "busy"), newTestNode(t, "idle")
	stopBusy := busy.startAgent(t, running, token)
	until(t, running, "3 Pods run", servertest.Converged(3))
	before := servertest.UIDs(running.store.View())
	stopIdle := idle.startAgent(t, running, token)
	until(t, running, "both nodes are Ready", nodesReady("busy", "idle"))
	ranges := podRanges(running)
	idle.untilPodCIDRSaved(t)
	s.rebuild(t, stopBusy, stopIdle, stop)
	calls := len(busy.containerCalls())

	s.quiet = time.Hour // nothing may be decided before the test says so
	running, stop = s.startServer(t)
	stopIdle = idle.startAgent(t, running, "")
	until(t, running, "others are waited for", awaitsOthers)
	if n := state.Len[*corev1.Pod](running.store.View()); n != 0 {
		t.Errorf("%d Pods were made before the node that runs them joined", n)
	}
	for _, stop := range []func() error{stopIdle, stop} {
		if err := stop(); err != nil {
			t.Fatal(err)
		}
	}
	running, stop = s.startServer(t)
	stopBusy = busy.startAgent(t, running, "")
	until(t, running, "its Pods are adopted", func(r state.Reader) bool {
		return state.Len[*corev1.Pod](r) == 3 && awaitsOthers(r)
	})
	for _, stop := range []func() error{stopBusy, stop} {
		if err := stop(); err != nil {
			t.Fatal(err)
		}
	}
	s.quiet = 10 * time.Millisecond
	running, _ = s.startServer(t)
	busy.startAgent(t, running, "")
	until(t, running, "the same 3 Pods run", servertest.Converged(3))
	if after := servertest.UIDs(running.store.View()); !slices.Equal(before, after) {
		t.Errorf("Pods %q, want the same as before: %q", after, before)
	}
	idle.startAgent(t, running, "")
	until(t, running, "both nodes are Ready again", nodesReady("busy", "idle"))
	if diff := cmp.Diff(ranges, podRanges(running)); diff != "" {
		t.Errorf("nodes have other ranges (-before +after):\n%s", diff)
	}
	if calls := slices.Concat(busy.containerCalls()[calls:], idle.containerCalls()); len(calls) > 0 {
		t.Errorf("these calls were made: %v", calls)
	}
}

// untilPodCIDRSaved waits until an agent has written its node's Pod range to disk. An agent that is killed earlier
// looks new to a rebuilt server.
func (m *testNode) untilPodCIDRSaved(t *testing.T) {
	t.Helper()
	for deadline := time.Now().Add(hangTimeout); ; time.Sleep(10 * time.Millisecond) {
		if _, err := os.Stat(filepath.Join(m.data, "node", "network.json")); err == nil {
			return
		} else if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

// podRanges returns the nodes' Pod ranges by name.
func podRanges(s *server) map[string]string {
	ranges := map[string]string{}
	for node := range state.List[*corev1.Node](s.store.View(), "") {
		ranges[node.Name] = node.Spec.PodCIDR
	}
	return ranges
}

func awaitsOthers(r state.Reader) bool {
	cluster := tables.Cluster(r)
	if cluster == nil {
		return false
	}
	c := apimeta.FindStatusCondition(cluster.Status.Conditions, object.Recovering)
	return c != nil && c.Status == "True" && strings.HasPrefix(c.Message, "waiting for more nodes")
}
