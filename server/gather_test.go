package server

import (
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"

	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const twoNodes = `apiVersion: v1
kind: Node
metadata: {name: n1}
---
apiVersion: v1
kind: Node
metadata: {name: n2}
`

// touched lists the containers that the machine was told to start or stop.
func (m *machine) touched() []runtimetest.Call {
	return slices.DeleteFunc(m.host.Calls(), func(c runtimetest.Call) bool {
		return c.Method != "StartContainer" && c.Method != "StopContainer"
	})
}

func awaits(node string) func(state.Reader) bool {
	return func(r state.Reader) bool {
		cluster := tables.Cluster(r)
		if cluster == nil {
			return false
		}
		c := apimeta.FindStatusCondition(cluster.Status.Conditions, object.Recovering)
		return c != nil && c.Status == "True" && c.Message == "waiting for known nodes to report what they run: "+node
	}
}

// untilTold waits until a machine's agent has received a list with the given number of nodes.
func untilTold(t *testing.T, m *machine, nodes int) {
	t.Helper()
	deadline := time.After(hung)
	for !slices.Contains(m.toldOf(), nodes) {
		select {
		case <-m.told:
		case <-deadline:
			t.Fatalf("the numbers of nodes that the agent heard of are %d, want %d last", m.toldOf(), nodes)
		}
	}
}

// A server that has lost its store starts and stops nothing until the declared nodes have reported what they run.
func TestARebuiltServerWaitsForDeclaredNodes(t *testing.T) {
	s := newSite(t, map[string]string{"web.yaml": web, "nodes.yaml": twoNodes})
	running, stop := s.control(t)
	until(t, running, "the cluster is known", func(r state.Reader) bool { return state.Len[*object.Cluster](r) == 1 })
	token := s.token(t, join.Wanted{Role: object.RoleAgent})
	machines := []*machine{newMachine(t, "n1"), newMachine(t, "n2")}
	var stops []func() error
	for _, m := range machines {
		stops = append(stops, m.agent(t, running, token))
	}
	until(t, running, "two nodes are Ready", nodesReady("n1", "n2"))
	until(t, running, "3 Pods run", converged(3))
	before := uids(running.store.View())
	untilTold(t, machines[0], 2)
	s.rebuild(t, append(stops, stop)...)
	calls := []int{len(machines[0].touched()), len(machines[1].touched())}

	running, _ = s.control(t)
	machines[0].agent(t, running, "")
	until(t, running, "the second node is waited for", awaits("n2"))
	if n := state.Len[*corev1.Pod](running.store.View()); n == 0 || n == 3 {
		t.Errorf("%d Pods are known, want those of the first node: the test shows nothing", n)
	}
	machines[1].agent(t, running, "")
	until(t, running, "the same 3 Pods run", converged(3))
	if after := uids(running.store.View()); !slices.Equal(before, after) {
		t.Errorf("Pods %q, want the same as before: %q", after, before)
	}
	told := machines[0].toldOf()
	if at := slices.Index(told, 2); slices.ContainsFunc(told[at:], func(nodes int) bool { return nodes != 2 }) {
		t.Errorf("the numbers of nodes that the first machine heard of are %d, want only 2: it lost its routes", told)
	}
	for i, m := range machines {
		if calls := m.touched()[calls[i]:]; len(calls) > 0 {
			t.Errorf("%s: %v", m.name, calls)
		}
	}
}

// rebuild ends a server and its agents, and deletes its store.
func (s *site) rebuild(t *testing.T, stops ...func() error) {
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

// The first node to report reveals nothing about the others, especially if it is idle. A server that restarts in the
// meantime keeps waiting (P5, P6).
func TestARebuiltServerWaitsForUndeclaredNodes(t *testing.T) {
	s := newSite(t, map[string]string{"web.yaml": web})
	running, stop := s.control(t)
	until(t, running, "the cluster is known", func(r state.Reader) bool { return state.Len[*object.Cluster](r) == 1 })
	token := s.token(t, join.Wanted{Role: object.RoleAgent})
	busy, idle := newMachine(t, "busy"), newMachine(t, "idle")
	stopBusy := busy.agent(t, running, token)
	until(t, running, "3 Pods run", converged(3))
	before := uids(running.store.View())
	stopIdle := idle.agent(t, running, token)
	until(t, running, "both nodes are Ready", nodesReady("busy", "idle"))
	ranges := podRanges(running)
	idle.untilRangeKept(t)
	s.rebuild(t, stopBusy, stopIdle, stop)
	calls := len(busy.touched())

	s.quiet = time.Hour // nothing may be decided before the test says so
	running, stop = s.control(t)
	stopIdle = idle.agent(t, running, "")
	until(t, running, "others are waited for", awaitsOthers)
	if n := state.Len[*corev1.Pod](running.store.View()); n != 0 {
		t.Errorf("%d Pods were made before the node that runs them joined", n)
	}
	for _, stop := range []func() error{stopIdle, stop} {
		if err := stop(); err != nil {
			t.Fatal(err)
		}
	}
	running, stop = s.control(t)
	stopBusy = busy.agent(t, running, "")
	until(t, running, "its Pods are taken in", func(r state.Reader) bool {
		return state.Len[*corev1.Pod](r) == 3 && awaitsOthers(r)
	})
	for _, stop := range []func() error{stopBusy, stop} {
		if err := stop(); err != nil {
			t.Fatal(err)
		}
	}
	s.quiet = 10 * time.Millisecond
	running, _ = s.control(t)
	busy.agent(t, running, "")
	until(t, running, "the same 3 Pods run", converged(3))
	if after := uids(running.store.View()); !slices.Equal(before, after) {
		t.Errorf("Pods %q, want the same as before: %q", after, before)
	}
	idle.agent(t, running, "")
	until(t, running, "both nodes are Ready again", nodesReady("busy", "idle"))
	if diff := cmp.Diff(ranges, podRanges(running)); diff != "" {
		t.Errorf("nodes have other ranges (-before +after):\n%s", diff)
	}
	if calls := slices.Concat(busy.touched()[calls:], idle.touched()); len(calls) > 0 {
		t.Errorf("these calls were made: %v", calls)
	}
}

// untilRangeKept waits until an agent has written its node's Pod range to disk. An agent that is killed earlier looks
// new to a rebuilt server.
func (m *machine) untilRangeKept(t *testing.T) {
	t.Helper()
	for deadline := time.Now().Add(hung); ; runtime.Gosched() {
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
	return c != nil && c.Status == "True" && strings.HasPrefix(c.Message, "waiting until no further node has come")
}
