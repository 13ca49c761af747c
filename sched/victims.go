package sched

import (
	"cmp"
	"slices"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/state"
)

// maxBacktracks limits how often the search for victims on one node backtracks because a budget denies an eviction.
// Without a limit, the search would take exponential time.
const maxBacktracks = 128

// victimSearch looks for the victims on one node. It begins with all candidates removed from the node, and reprieves as
// many as it can, the most important first.
type victimSearch struct {
	nodes          *nodeSet
	preemptor      *incomingPod
	node           int32
	victims        []*podInfo
	backtracks     int
	blockingBudget state.Key // the first budget that denied an eviction
}

// selectVictimsOnNode finds the victims on node i. Terminating Pods count as gone.
func (p *preemptor) selectVictimsOnNode(i int32, in *incomingPod, budgets *podcontrol.Budgets) preemption {
	var terminating, candidates []*podInfo
	for _, pi := range p.nodes[i].pods {
		switch {
		case !pi.present:
		case pi.terminating:
			terminating = append(terminating, pi)
		case p.mayEvict(pi, in):
			candidates = append(candidates, pi)
		}
	}
	removed := slices.Concat(terminating, candidates)
	p.setAllPresent(removed, false)
	defer p.setAllPresent(removed, true)
	if !p.isFeasible(i, in) {
		return preemption{}
	}
	s := victimSearch{nodes: &p.nodeSet, preemptor: in, node: i}
	if !s.run(candidates, budgets) {
		return preemption{blockingBudget: s.blockingBudget}
	}
	return preemption{possible: true, node: i, victims: s.victims}
}

// run reports whether the budgets allow enough of the candidates to be evicted.
func (s *victimSearch) run(candidates []*podInfo, budgets *podcontrol.Budgets) bool {
	slices.SortFunc(candidates, moreImportant)
	var evictable []*podInfo
	for _, pi := range candidates {
		budget := budgets.DryRun().TryEvict(pi.pod)
		if budget == "" {
			evictable = append(evictable, pi)
		} else if !s.reprieve(pi) {
			s.recordDenial(pi, budget)
			return false
		}
	}
	if s.decide(evictable, budgets) {
		return true
	}
	if s.backtracks <= maxBacktracks {
		return false
	}
	s.backtracks = 0
	return s.decide(protectedFirst(evictable, budgets.DryRun()), budgets)
}

// decide reprieves or evicts each candidate, in order. If it fails, all candidates are removed from the node again.
func (s *victimSearch) decide(candidates []*podInfo, budgets *podcontrol.Budgets) bool {
	if len(candidates) == 0 {
		return true
	}
	pi, rest := candidates[0], candidates[1:]
	if s.reprieve(pi) {
		if s.decide(rest, budgets) {
			return true
		}
		s.nodes.setPresent(pi, false)
		s.backtracks++
		if s.backtracks > maxBacktracks {
			return false
		}
	}
	trial := budgets.DryRun()
	if budget := trial.TryEvict(pi.pod); budget != "" {
		s.recordDenial(pi, budget)
		return false
	}
	if !s.decide(rest, trial) {
		return false
	}
	s.victims = slices.Insert(s.victims, 0, pi)
	return true
}

// reprieve puts a candidate back on the node, unless the preemptor would then no longer fit.
func (s *victimSearch) reprieve(pi *podInfo) bool {
	s.nodes.setPresent(pi, true)
	fits := s.nodes.isFeasible(s.node, s.preemptor)
	s.nodes.setPresent(pi, fits)
	return fits
}

func (s *victimSearch) recordDenial(pi *podInfo, budget string) {
	s.blockingBudget = cmp.Or(s.blockingBudget, state.Key{Namespace: pi.pod.Namespace, Name: budget})
}

// protectedFirst reorders the candidates so that the protected ones come first. A candidate is protected if a budget
// would deny its eviction after the less important candidates have been evicted. This order rarely needs backtracking,
// but the victims may be more important than necessary.
func protectedFirst(candidates []*podInfo, trial *podcontrol.Budgets) []*podInfo {
	var unprotected, protected []*podInfo
	for _, pi := range slices.Backward(candidates) {
		if trial.TryEvict(pi.pod) == "" {
			unprotected = append(unprotected, pi)
		} else {
			protected = append(protected, pi)
		}
	}
	ordered := append(unprotected, protected...)
	slices.Reverse(ordered)
	return ordered
}

// moreImportant orders Pods from the highest priority down, and the Pods of one workload from the oldest to the
// youngest. It compares workloads first, because a plan cannot know the Pods' ages and names in advance.
func moreImportant(a, b *podInfo) int {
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
