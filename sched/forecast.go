package sched

import (
	"context"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// maxForecastWait is how long a Pod waits for its predicted node even though another node has room.
	maxForecastWait = 5 * time.Second
	// forecastTTL is how long a forecast stays valid after its last use. It is the default progress deadline.
	forecastTTL = 10 * time.Minute
)

// Binding is a Pod and the node that was chosen for it.
type Binding struct {
	Pod  *corev1.Pod
	Node string
}

// Forecast is where the simulation of a commit has placed Pods. Run follows it, so that Pods go to the nodes that the
// plan named. Otherwise the nodes would depend on which rollout happens to be faster.
type Forecast struct {
	Nodes     []*corev1.Node // sorted by name; the forecast is invalid once the cluster's nodes differ
	Bindings  []Binding      // in the order in which they were made
	Unplaced  []*corev1.Pod  // Pods that remained unschedulable
	Preempted []Preempted
}

// Forecaster simulates a commit. It returns an empty Forecast if the simulation fails.
type Forecaster func(context.Context) Forecast

// Commits notifies Run of commits that are about to be activated. Create one with NewCommits. A nil Commits never
// delivers a commit.
type Commits chan Forecaster

// NewCommits returns a Commits that holds only the newest commit.
func NewCommits() Commits { return make(Commits, 1) }

// Announce passes a commit to Run. Call it before the commit is stored. It never blocks. There must be only one caller.
func (c Commits) Announce(f Forecaster) {
	select {
	case <-c:
	default:
	}
	c <- f
}

// forecastTracker tracks the bindings of a Forecast that are still to be made. A nil tracker has no effect.
type forecastTracker struct {
	nodes        []*corev1.Node
	bindings     []*predictedBinding    // bindings that are not stored yet, in the predicted order
	unplaced     map[podGroup]bool      // groups in which some Pods are expected to be unschedulable
	victims      map[types.UID]bool     // Pods that are expected to be preempted
	waitingSince map[podGroup]time.Time // when each group's Pods started waiting
	timedOut     bool                   // a Pod's wait has timed out, so no other Pod waits
	lastUsed     time.Time
}

// predictedBinding is a Binding of the forecast.
type predictedBinding struct {
	group        podGroup
	node         string
	requirements *podRequirements
	taken        bool // the transaction in progress has used this binding
}

// podGroup is a result of podcontrol.GroupOf. The names of its Pods differ between a simulation and the cluster.
type podGroup = state.Key

func newForecastTracker(f Forecast, now time.Time) *forecastTracker {
	if len(f.Bindings) == 0 {
		return nil
	}
	t := &forecastTracker{
		nodes:        f.Nodes,
		unplaced:     map[podGroup]bool{},
		victims:      map[types.UID]bool{},
		waitingSince: map[podGroup]time.Time{},
		lastUsed:     now,
	}
	for _, b := range f.Bindings {
		t.bindings = append(t.bindings, &predictedBinding{
			group:        podcontrol.GroupOf(b.Pod),
			node:         b.Node,
			requirements: requirementsOf(b.Pod),
		})
	}
	for _, p := range f.Preempted {
		t.victims[p.Victim.UID] = true
	}
	for _, p := range f.Unplaced {
		t.unplaced[podcontrol.GroupOf(p)] = true
	}
	return t
}

// forView returns the tracker for a new view, or nil if the forecast is finished or out of date.
func (t *forecastTracker) forView(v *clusterView, now time.Time) *forecastTracker {
	if t == nil || len(t.bindings) == 0 || now.Sub(t.lastUsed) > forecastTTL {
		return nil
	}
	same := func(predicted *corev1.Node, n nodeInfo) bool {
		return predicted.Name == n.object.Name && !affectsScheduling(predicted, n.object)
	}
	if !slices.EqualFunc(t.nodes, v.nodes, same) {
		return nil
	}
	for _, b := range t.bindings {
		b.taken = false // The transaction that took the binding has failed.
	}
	return t
}

// dropCommitted drops the bindings of a transaction that has succeeded.
func (t *forecastTracker) dropCommitted() {
	if t != nil {
		t.bindings = slices.DeleteFunc(t.bindings, func(b *predictedBinding) bool { return b.taken })
	}
}

// chooseNode returns the index of the node for p, given that node best has room for it and the highest score. It
// returns -1 if p should wait: the order of bindings decides which Pod gets a node's remaining capacity.
func (t *forecastTracker) chooseNode(s *nodeSet, p *corev1.Pod, in *incomingPod, best int, now time.Time) int {
	if t == nil {
		return best
	}
	group := podcontrol.GroupOf(p)
	var first *predictedBinding
	for index, b := range t.bindings {
		if b.taken || b.group != group {
			continue
		}
		if first == nil {
			first = b
		}
		i := int(s.byName[b.node])
		if s.isFeasible(int32(i), in) && (t.timedOut || t.leavesRoom(index, &s.nodes[i], in)) {
			t.markTaken(b, now)
			return i
		}
	}
	isPinned := podcontrol.IsWaitingForVolume(p) // Its data has just arrived on a node, so waiting changes nothing.
	if !isPinned && (first != nil || t.unplaced[group] && t.hasPendingBindings()) && t.shouldWait(group, now) {
		return -1
	}
	if first != nil {
		t.markTaken(first, now)
	}
	return best
}

// leavesRoom reports whether n has room for the incoming Pod even after the earlier predicted bindings to it.
func (t *forecastTracker) leavesRoom(index int, n *nodeInfo, in *incomingPod) bool {
	var projected *nodeInfo
	for _, b := range t.bindings[:index] {
		if b.taken || b.node != n.object.Name {
			continue
		}
		if projected == nil {
			projected = n.clone()
		}
		projected.add(b.requirements, 1)
	}
	return projected == nil || projected.fits(in)
}

// clone returns a copy to which Pods can be added.
func (n *nodeInfo) clone() *nodeInfo {
	c := *n
	c.extended = maps.Clone(n.extended)
	c.ports = slices.Clone(n.ports)
	return &c
}

func (t *forecastTracker) markTaken(b *predictedBinding, now time.Time) {
	b.taken = true
	t.lastUsed = now
	delete(t.waitingSince, b.group)
}

func (t *forecastTracker) hasPendingBindings() bool {
	return slices.ContainsFunc(t.bindings, func(b *predictedBinding) bool { return !b.taken })
}

// shouldWait reports whether the Pods of a group may still wait for their turn.
func (t *forecastTracker) shouldWait(group podGroup, now time.Time) bool {
	since, waiting := t.waitingSince[group]
	if !waiting {
		since = now
		t.waitingSince[group] = now
	}
	t.timedOut = t.timedOut || now.Sub(since) >= maxForecastWait
	return !t.timedOut
}

// defersPreemption reports whether p should wait instead of preempting, because the forecast placed p without evicting
// these victims. The resources that the forecast counted on may be about to become free, for example if the commit
// deletes a workload.
func (t *forecastTracker) defersPreemption(p *corev1.Pod, victims []*podInfo, now time.Time) bool {
	if t == nil {
		return false
	}
	group := podcontrol.GroupOf(p)
	return slices.ContainsFunc(victims, func(pi *podInfo) bool { return !t.victims[pi.pod.UID] }) &&
		slices.ContainsFunc(t.bindings, func(b *predictedBinding) bool { return !b.taken && b.group == group }) &&
		t.shouldWait(group, now)
}
