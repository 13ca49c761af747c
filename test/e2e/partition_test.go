//go:build integration

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// notReadyAfter is longer than a server waits for a heartbeat before it marks a node NotReady.
const notReadyAfter = 22 * time.Second

// A node is cut off from the server for less time than its Pods may stay. Heartbeats are 10 s apart, and TCP backs off,
// so even this outage can make the node NotReady for a moment.
func TestPartitionShorterThanEvictAfterTouchesNothing(t *testing.T) {
	t.Parallel()
	f := newShop(t, 2, defaultSettings())
	m := f.nodes[1]
	f.checkUndisturbed(t, f.startProbers(t, f.nodes...), func() {
		f.drop(t, "ip saddr "+m.host.IP.String())
		time.Sleep(10 * time.Second) // the length of the outage
		f.stopDropping(t)
		f.awaitHeartbeats(t, m)
		f.awaitReadyPods(t, f.shopPods())
	})
}

// A node is cut off from the server until its Pods were replaced on others. Until the node returns, the old Pods must
// keep running beside the new ones, and no request may fail.
func TestPartitionLongerThanEvictAfterReplacesPods(t *testing.T) {
	t.Parallel()
	f := newShop(t, 3, evictSoon())
	m := f.nodes[2]
	others := f.except(m)
	before := m.containers(t)
	elsewhere := f.containersOn(t, others...)
	checkRequests := expectNoFailures(t, f.startProbers(t, f.nodes...)...)
	f.drop(t, "ip saddr "+m.host.IP.String())
	f.awaitNode(t, m.name, "NotReady")
	eventually(t, "the Pods of "+m.name+" are replaced", func() error { return f.runsElsewhere(m.name) })
	if diff := cmp.Diff(before, m.containers(t)); diff != "" {
		t.Errorf("containers of the node that is cut off were touched:\n%s", diff)
	}
	names := f.podNames(t)
	f.stopDropping(t)
	f.awaitNode(t, m.name, "Ready")
	m.awaitNoContainers(t)
	f.awaitReadyPods(t, f.shopPods())
	if diff := cmp.Diff(names, f.podNames(t)); diff != "" {
		t.Errorf("the node's return changed Pods:\n%s", diff)
	}
	checkUntouched(t, elsewhere, f.containersOn(t, others...))
	checkRequests()
}

// Most nodes are cut off from the server for longer than evictAfter. No Pod may be replaced, because the server is more
// likely at fault.
func TestPartitionOfMostNodesEvictsNothing(t *testing.T) {
	t.Parallel()
	// Heartbeats are 10 s apart, so the last node becomes NotReady up to 10 s after the first. Evictions must not
	// start before that, even if the server stalls for a few seconds.
	const toleration = 20 * time.Second
	f := newShop(t, 4, evictAfter(toleration))
	lost := f.nodes[1:]
	names := f.podNames(t)
	before := f.containersOn(t, f.nodes...)
	f.drop(t, fmt.Sprintf("ip saddr { %s, %s, %s }", lost[0].host.IP, lost[1].host.IP, lost[2].host.IP))
	for _, m := range lost {
		f.awaitNode(t, m.name, "NotReady")
	}
	f.awaitCondition(t, "cluster", "fleet", "EvictionsPaused")
	time.Sleep(toleration + time.Second) // the outage lasts until evictAfter has passed for every node
	if diff := cmp.Diff(names, f.podNames(t)); diff != "" {
		t.Errorf("Pods were replaced:\n%s", diff)
	}
	f.stopDropping(t)
	for _, m := range lost {
		f.awaitNode(t, m.name, "Ready")
	}
	f.awaitReadyPods(t, f.shopPods())
	if diff := cmp.Diff(names, f.podNames(t)); diff != "" {
		t.Errorf("the nodes' return replaced Pods:\n%s", diff)
	}
	checkUntouched(t, before, f.containersOn(t, f.nodes...))
	awaitSteady(t, f.startProbers(t, f.nodes[:2]...)...)
}

// Two nodes cannot reach each other, but both reach the server and a third node.
func TestPartitionBetweenNodesTouchesNothing(t *testing.T) {
	t.Parallel()
	f := newShop(t, 3, evictSoon())
	through, a, b := f.nodes[0], f.nodes[1], f.nodes[2]
	f.checkUndisturbed(t, []prober{f.startProber(t, through.url())}, func() {
		a.host.Reach(t, b.host.IP)
		for _, pair := range [][2]*fleetNode{{a, b}, {b, a}} {
			pair[0].drop(t, "ether saddr "+pair[1].hardwareAddress(t))
			defer pair[0].stopDropping(t)
		}
		ping := a.host.Command(t.Context(), "busybox", "ping", "-c1", "-W1", b.host.IP.String())
		if ping.Run() == nil {
			t.Errorf("%s still reaches %s", a.name, b.name)
		}
		f.staysReady(t, notReadyAfter)
		f.awaitAllEndpoints(t, through)
	})
}

// hardwareAddress returns the MAC address of a host in its network.
func (m *fleetNode) hardwareAddress(t testing.TB) string {
	t.Helper()
	_, rest, _ := strings.Cut(m.host.Run(t, "ip", "-o", "link", "show", "eth0"), "link/ether ")
	address, _, _ := strings.Cut(rest, " ")
	return address
}

// A node is unplugged until all its Pods were replaced on others, and returns.
func TestDeadNodeLosesItsPods(t *testing.T) {
	t.Parallel()
	f := newShop(t, 2, evictSoon())
	dead := f.nodes[1]
	living := f.except(dead)
	probers := f.startProbers(t, living...)
	before := f.containersOn(t, living...)
	plugIn := f.unplug(t, dead)
	f.awaitNode(t, dead.name, "NotReady")
	eventually(t, "the Pods of "+dead.name+" are replaced", func() error { return f.runsElsewhere(dead.name) })
	awaitSteady(t, probers...) // requests fail until the endpoints on the dead node are gone
	checkUntouched(t, before, f.containersOn(t, living...))
	f.checkUndisturbedOn(t, living, probers, func() {
		plugIn()
		f.awaitNode(t, dead.name, "Ready")
		dead.awaitNoContainers(t)
	})
	t.Run("cleanup restores the host", dead.checkCleanup)
}

// A third of the packets from nodes to the server are lost. Everything must still work, only slower.
func TestPacketLossTouchesNothing(t *testing.T) {
	t.Parallel()
	const note = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: note}\n"
	f := newShop(t, 2, evictSoon())
	f.checkUndisturbed(t, f.startProbers(t, f.nodes...), func() {
		// Random loss sometimes hits every retransmission of a heartbeat, and so can a counter that nodes share.
		for _, m := range f.nodes {
			f.drop(t, "ip saddr "+m.host.IP.String()+" numgen inc mod 3 == 0")
		}
		defer f.stopDropping(t)
		f.staysReady(t, notReadyAfter)
		f.converge(t, f.commit(t, "while packets are lost", map[string]string{"note.yaml": note}))
	})
}

// A round trip between one node and all other hosts takes 200 ± 100 ms, for longer than a server waits for a heartbeat.
// Everything must still work, only slower.
func TestLatencyTouchesNothing(t *testing.T) {
	t.Parallel()
	const delay, jitter = 100 * time.Millisecond, 50 * time.Millisecond
	f := newServer(t, evictSoon())
	// Packets through the distant node to a Pod on the other are delayed twice each way, by processes that may have to
	// wait for the CPU. Some are lost when the delay starts and ends.
	f.probeFlags = []string{"-ack-timeout=10s"}
	f.addNode(t)
	distant := f.addNode(t)
	f.deployShop(t)
	f.checkUndisturbed(t, f.startProbers(t, f.nodes...), func() {
		defer distant.host.Delay(t, delay, jitter)()
		start := time.Now()
		pod := probePod("far", "nodeName: "+distant.name, "9014", nil)
		f.converge(t, f.commit(t, "a Pod on the distant node", map[string]string{"far.yaml": pod}))
		f.converge(t, f.commit(t, "no Pod on the distant node", map[string]string{"far.yaml": ""}))
		f.awaitReadyPods(t, f.shopPods())
		f.staysReady(t, notReadyAfter-time.Since(start))
	})
}
