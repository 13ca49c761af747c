package sched

import (
	"math"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/wording"
)

// Reasons for rejecting a node because of other Pods, as kube-scheduler words them.
const (
	reasonSkew                 = "node(s) didn't match pod topology spread constraints"
	reasonMissingTopologyLabel = reasonSkew + " (missing required label)"
	reasonPodAffinity          = "node(s) didn't match pod affinity rules"
	reasonAntiAffinity         = string(wording.AntiAffinity)
	reasonExistingAntiAffinity = string(wording.ExistingAntiAffinity)
)

// interPodRules holds the affinity terms and spread constraints that affect an incoming Pod. The counters belong to the
// view, so they stay up to date.
type interPodRules struct {
	hardSpread           []spreadConstraint // DoNotSchedule
	affinity             []*domainCounter   // Pods that the incoming Pod must be near
	matchesOwnAffinity   bool               // if true, the first Pod of the group may go to any domain
	antiAffinity         []*domainCounter   // Pods that the incoming Pod must not be near
	existingAntiAffinity []*domainCounter   // Pods whose anti-affinity selects the incoming Pod

	softSpread []spreadConstraint // ScheduleAnyway
	preferred  []weightedCounter
}

// weightedCounter is a preference: each counted Pod adds weight to the nodes of its domain.
type weightedCounter struct {
	*domainCounter
	weight int32
}

// interPodRulesOf returns nil if other Pods affect the incoming Pod only through their resource usage and default
// spreading.
func (x *topologyCounts) interPodRulesOf(in *incomingPod) *interPodRules {
	p := in.pod
	var rules interPodRules
	if len(p.Spec.TopologySpreadConstraints) > 0 {
		rules.hardSpread = x.constraintsOf(p, corev1.DoNotSchedule)
		rules.softSpread = x.constraintsOf(p, corev1.ScheduleAnyway)
	}
	if in.defaultSpread && in.owner == "" {
		rules.softSpread = x.serviceConstraints(p)
	}
	if in.affinity != nil {
		x.addIncomingTerms(&rules, p, in.affinity)
	}
	x.addExistingTerms(&rules, p)
	if !rules.hasFilters() && len(rules.softSpread) == 0 && len(rules.preferred) == 0 {
		return nil
	}
	return new(rules)
}

// hasFilters reports whether other Pods can exclude a node. r may be nil.
func (r *interPodRules) hasFilters() bool {
	return r != nil && (r.dependsOnOtherPods() || len(r.antiAffinity) > 0 || len(r.existingAntiAffinity) > 0)
}

// dependsOnOtherPods reports whether binding another Pod, or terminating one, can make a node feasible. r may be nil.
func (r *interPodRules) dependsOnOtherPods() bool {
	return r != nil && (len(r.hardSpread) > 0 || len(r.affinity) > 0)
}

// filter returns why the rules reject node i, or "" if they allow it.
func (r *interPodRules) filter(i int32) string {
	for j := range r.hardSpread {
		switch c := &r.hardSpread[j]; {
		case c.domain[i] == noDomain:
			return reasonMissingTopologyLabel
		case !c.withinMaxSkew(i):
			return reasonSkew
		}
	}
	switch {
	case len(r.affinity) > 0 && !r.satisfiesAffinity(i):
		return reasonPodAffinity
	case anyInDomain(r.antiAffinity, i):
		return reasonAntiAffinity
	case anyInDomain(r.existingAntiAffinity, i):
		return reasonExistingAntiAffinity
	}
	return ""
}

// satisfiesAffinity reports whether node i satisfies the Pod's required affinity.
func (r *interPodRules) satisfiesAffinity(i int32) bool {
	satisfied, isFirstPod := true, r.matchesOwnAffinity
	for _, counter := range r.affinity {
		if counter.domain[i] == noDomain {
			return false
		}
		satisfied = satisfied && counter.countAt(i) > 0
		isFirstPod = isFirstPod && counter.total == 0
	}
	return satisfied || isFirstPod
}

func anyInDomain(counters []*domainCounter, i int32) bool {
	for _, counter := range counters {
		if counter.countAt(i) > 0 {
			return true
		}
	}
	return false
}

// nodeScore is a feasible node, with what other Pods contribute to its score.
type nodeScore struct {
	node           int32
	affinityWeight int64
	spreadPenalty  float64
	score          float64
}

// score sets the scores of the nodes from the Pod's preferences. The scale depends on all feasible nodes.
func (r *interPodRules) score(nodes []nodeScore) {
	if len(r.preferred) > 0 {
		r.scoreAffinity(nodes)
	}
	if len(r.softSpread) > 0 {
		r.scoreSpread(nodes)
	}
}

func (r *interPodRules) scoreAffinity(nodes []nodeScore) {
	lowest, highest := int64(math.MaxInt64), int64(math.MinInt64)
	for i := range nodes {
		n := &nodes[i]
		for _, term := range r.preferred {
			n.affinityWeight += int64(term.weight) * int64(term.countAt(n.node))
		}
		lowest, highest = min(lowest, n.affinityWeight), max(highest, n.affinityWeight)
	}
	if lowest >= highest {
		return
	}
	scale := weightPodAffinity * 100 / float64(highest-lowest)
	for i := range nodes {
		nodes[i].score += scale * float64(nodes[i].affinityWeight-lowest)
	}
}

// scoreSpread prefers the nodes whose domains have the fewest Pods. A node that lacks a topology label gets no points.
func (r *interPodRules) scoreSpread(nodes []nodeScore) {
	for _, c := range r.softSpread {
		weight := domainWeight(c.numDomains)
		for i := range nodes {
			nodes[i].spreadPenalty += weight*float64(c.countAt(nodes[i].node)) + float64(c.maxSkew-1)
		}
	}
	lowest, highest := math.Inf(1), 0.0
	for _, n := range nodes {
		if r.hasTopologyLabels(n.node) {
			lowest, highest = min(lowest, n.spreadPenalty), max(highest, n.spreadPenalty)
		}
	}
	for i := range nodes {
		switch n := &nodes[i]; {
		case !r.hasTopologyLabels(n.node):
		case highest == 0:
			n.score += weightSpread * 100
		default:
			n.score += weightSpread * 100 * (highest + lowest - n.spreadPenalty) / highest
		}
	}
}

func (r *interPodRules) hasTopologyLabels(i int32) bool {
	return !slices.ContainsFunc(r.softSpread, func(c spreadConstraint) bool { return c.domain[i] == noDomain })
}
