package sched

import (
	"cmp"
	"slices"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/state"
)

// maxDetours limits how often the search for victims on one node tries another choice because a budget has refused one.
// Without a limit, the search would take exponential time.
const maxDetours = 128

// search looks for the victims on one node. It begins with all candidates taken off the node, and puts back as many as
// it can, the most important first.
type search struct {
	view    *View
	demand  *demand
	node    int32
	victims []*resident
	detours int
	budget  state.Key // the first one that has refused an eviction
}

// preemptOn finds the victims on node i. Terminating Pods count as gone.
func (v *View) preemptOn(i int32, d *demand, budgets *podcontrol.Budgets) preemption {
	var leaving, candidates []*resident
	for _, r := range v.nodes[i].residents {
		switch {
		case !r.present:
		case r.terminating:
			leaving = append(leaving, r)
		case v.mayEvict(r, d):
			candidates = append(candidates, r)
		}
	}
	lifted := slices.Concat(leaving, candidates)
	v.setAllPresent(lifted, false)
	defer v.setAllPresent(lifted, true)
	if !v.accepts(i, d) {
		return preemption{}
	}
	s := search{view: v, demand: d, node: i}
	if !s.run(candidates, budgets) {
		return preemption{budget: s.budget}
	}
	return preemption{possible: true, node: i, victims: s.victims}
}

func (v *View) setAllPresent(residents []*resident, present bool) {
	for _, r := range residents {
		v.setPresent(r, present)
	}
}

// run reports whether the budgets allow enough of the candidates to be evicted.
func (s *search) run(candidates []*resident, budgets *podcontrol.Budgets) bool {
	slices.SortFunc(candidates, moreImportant)
	var open []*resident
	for _, r := range candidates {
		name := budgets.Trial().Refuse(r.pod)
		if name == "" {
			open = append(open, r)
		} else if !s.spare(r) {
			s.refused(r, name)
			return false
		}
	}
	if s.choose(open, budgets) {
		return true
	}
	if s.detours <= maxDetours {
		return false
	}
	s.detours = 0
	return s.choose(protectedFirst(open, budgets.Trial()), budgets)
}

// choose decides for each candidate, in order, whether it stays. If it fails, all of them are off the node again.
func (s *search) choose(candidates []*resident, budgets *podcontrol.Budgets) bool {
	if len(candidates) == 0 {
		return true
	}
	r, rest := candidates[0], candidates[1:]
	if s.spare(r) {
		if s.choose(rest, budgets) {
			return true
		}
		s.view.setPresent(r, false)
		if s.detours++; s.detours > maxDetours {
			return false
		}
	}
	trial := budgets.Trial()
	if name := trial.Refuse(r.pod); name != "" {
		s.refused(r, name)
		return false
	}
	if !s.choose(rest, trial) {
		return false
	}
	s.victims = slices.Insert(s.victims, 0, r)
	return true
}

// spare puts a candidate back on the node, unless the Pod would then no longer fit.
func (s *search) spare(r *resident) bool {
	s.view.setPresent(r, true)
	fits := s.view.accepts(s.node, s.demand)
	s.view.setPresent(r, fits)
	return fits
}

func (s *search) refused(r *resident, budget string) {
	s.budget = cmp.Or(s.budget, state.Key{Namespace: r.pod.Namespace, Name: budget})
}

// protectedFirst moves to the front the candidates that budgets protect once the less important ones are evicted. This
// order rarely needs a detour, but the victims may be more important than necessary.
func protectedFirst(candidates []*resident, trial *podcontrol.Budgets) []*resident {
	var free, protected []*resident
	for _, r := range slices.Backward(candidates) {
		if trial.Refuse(r.pod) == "" {
			free = append(free, r)
		} else {
			protected = append(protected, r)
		}
	}
	ordered := append(free, protected...)
	slices.Reverse(ordered)
	return ordered
}

// moreImportant orders Pods from the highest priority down, and the Pods of one workload from the oldest to the
// youngest. It compares workloads before ages and names, which a plan cannot know in advance.
func moreImportant(a, b *resident) int {
	if a.priority != b.priority {
		return cmp.Compare(b.priority, a.priority)
	}
	x, y := a.pod, b.pod
	return cmp.Or(
		cmp.Compare(x.Namespace, y.Namespace),
		cmp.Compare(cmp.Or(x.GenerateName, x.Name), cmp.Or(y.GenerateName, y.Name)),
		x.CreationTimestamp.Compare(y.CreationTimestamp.Time),
		cmp.Compare(x.Name, y.Name),
	)
}
