package sched

import (
	"context"
	"maps"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

const (
	// patience is how long a Pod waits for its predicted node although another one has room.
	patience = 5 * time.Second
	// forecastLife is how long a forecast stays valid after its last use. It is the default progress deadline.
	forecastLife = 10 * time.Minute
)

// Binding is a Pod and the node that was chosen for it.
type Binding struct {
	Pod  *corev1.Pod
	Node string
}

// Forecast is where the simulation of a commit has placed Pods. Run follows it, so that Pods go to the nodes that the
// plan named. Without it, the nodes would depend on which rollout happens to be faster.
type Forecast struct {
	Nodes     []*corev1.Node // in the order of their names; the forecast is void once they differ from the cluster's
	Bindings  []Binding      // in the order in which they were made
	Unplaced  []*corev1.Pod  // Pods that fitted on no node in the end
	Preempted []Preempted
}

// Forecaster simulates a commit. It returns an empty Forecast if it cannot.
type Forecaster func(context.Context) Forecast

// Commits tells Run about commits that are about to be activated. Make one with NewCommits. A nil one has none.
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

// route is what remains to be done of a Forecast. A nil route has no effect.
type route struct {
	nodes    []*corev1.Node
	steps    []*step              // not stored yet, in their order
	unplaced map[series]bool      // some of their Pods are expected to fit nowhere
	victims  map[types.UID]bool   // Pods that are expected to be preempted
	held     map[series]time.Time // since when their Pods have been waiting
	hurried  bool                 // a Pod has waited in vain, so none waits any more
	used     time.Time
}

// step is one predicted binding.
type step struct {
	series series
	node   string
	needs  *needs
	taken  bool // by the transaction that is under way
}

// series identifies Pods that are interchangeable. Their names differ between a simulation and the cluster.
type series struct{ namespace, name string }

func seriesOf(p *corev1.Pod) series {
	_, numbered := p.Labels[appsv1.StatefulSetPodNameLabel]
	if p.GenerateName == "" || numbered {
		return series{p.Namespace, p.Name}
	}
	return series{p.Namespace, p.GenerateName}
}

func newRoute(f Forecast, now time.Time) *route {
	if len(f.Bindings) == 0 {
		return nil
	}
	r := &route{
		nodes:    f.Nodes,
		unplaced: map[series]bool{},
		victims:  map[types.UID]bool{},
		held:     map[series]time.Time{},
		used:     now,
	}
	for _, b := range f.Bindings {
		r.steps = append(r.steps, &step{series: seriesOf(b.Pod), node: b.Node, needs: needsOf(b.Pod)})
	}
	for _, p := range f.Preempted {
		r.victims[p.Victim.UID] = true
	}
	for _, p := range f.Unplaced {
		r.unplaced[seriesOf(p)] = true
	}
	return r
}

// on returns the route for a new view, or nil if the route is finished or out of date.
func (r *route) on(v *View, now time.Time) *route {
	if r == nil || len(r.steps) == 0 || now.Sub(r.used) > forecastLife {
		return nil
	}
	same := func(then *corev1.Node, n node) bool {
		return then.Name == n.object.Name && !nodeMatters(then, n.object)
	}
	if !slices.EqualFunc(r.nodes, v.nodes, same) {
		return nil
	}
	for _, s := range r.steps {
		s.taken = false // that transaction has failed
	}
	return r
}

// stored drops the steps of a transaction that has succeeded.
func (r *route) stored() {
	if r != nil {
		r.steps = slices.DeleteFunc(r.steps, func(s *step) bool { return s.taken })
	}
}

// steer returns the index of the node for p, given that node best has room for it and the highest score. It returns -1
// if p should wait: the order of bindings decides who gets the last room on a node.
func (r *route) steer(v *View, p *corev1.Pod, d *demand, best int, now time.Time) int {
	if r == nil {
		return best
	}
	series := seriesOf(p)
	var first *step
	for at, s := range r.steps {
		if s.taken || s.series != series {
			continue
		}
		if first == nil {
			first = s
		}
		if i := int(v.byName[s.node]); v.accepts(int32(i), d) && (r.hurried || r.leavesRoom(at, &v.nodes[i], d)) {
			r.take(s, now)
			return i
		}
	}
	if (first != nil || r.unplaced[series] && r.unfinished()) && r.waits(series, now) {
		return -1
	}
	if first != nil {
		r.take(first, now)
	}
	return best
}

// leavesRoom reports whether n has room for d even after the earlier steps that lead to it.
func (r *route) leavesRoom(at int, n *node, d *demand) bool {
	var later *node
	for _, s := range r.steps[:at] {
		if s.taken || s.node != n.object.Name {
			continue
		}
		if later == nil {
			later = n.clone()
		}
		later.add(s.needs, 1)
	}
	return later == nil || later.fits(d)
}

// clone returns a copy to which Pods can be added.
func (n *node) clone() *node {
	c := *n
	c.extended = maps.Clone(n.extended)
	c.ports = slices.Clone(n.ports)
	return &c
}

func (r *route) take(s *step, now time.Time) {
	s.taken = true
	r.used = now
	delete(r.held, s.series)
}

func (r *route) unfinished() bool {
	return slices.ContainsFunc(r.steps, func(s *step) bool { return !s.taken })
}

// waits reports whether the Pods of a series may still wait for their turn.
func (r *route) waits(s series, now time.Time) bool {
	since, held := r.held[s]
	if !held {
		since = now
		r.held[s] = now
	}
	r.hurried = r.hurried || now.Sub(since) >= patience
	return !r.hurried
}
