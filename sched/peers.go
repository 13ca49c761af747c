package sched

import (
	"math"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// Reasons why other Pods keep a Pod from a node, as kube-scheduler words them.
const (
	skewed        = "node(s) didn't match pod topology spread constraints"
	unlabelled    = skewed + " (missing required label)"
	notTogether   = "node(s) didn't match pod affinity rules"
	ownDistance   = "node(s) didn't match pod anti-affinity rules"
	theirDistance = "node(s) didn't satisfy existing pods anti-affinity rules"
)

// peers holds all that ties a Pod's placement to other Pods. The tallies belong to the view, so they stay up to date.
type peers struct {
	hard       []constraint // DoNotSchedule
	together   []*tally     // the Pods that it must be near
	mayBeFirst bool         // it is one of those Pods itself, so it may go anywhere while there is no other
	apart      []*tally     // the Pods that it must not be near
	repelledBy []*tally     // the Pods that must not be near it

	soft  []constraint // ScheduleAnyway
	pulls []pull
}

// pull is a preference: each Pod of the tally adds weight to the nodes of its domain.
type pull struct {
	*tally
	weight int32
}

// peersOf returns nil if other Pods matter to d only by the room they take and by default spreading.
func (v *View) peersOf(d *demand) *peers {
	p := d.pod
	var found peers
	if len(p.Spec.TopologySpreadConstraints) > 0 {
		found.hard = v.constraintsOf(p, corev1.DoNotSchedule)
		found.soft = v.constraintsOf(p, corev1.ScheduleAnyway)
	}
	if d.spreads && d.owner == "" {
		found.soft = v.serviceConstraints(p)
	}
	if d.affinity != nil {
		v.addOwnTerms(&found, p, d.affinity)
	}
	v.addTheirTerms(&found, p)
	if !found.filters() && len(found.soft)+len(found.pulls) == 0 {
		return nil
	}
	return new(found)
}

// filters reports whether other Pods can exclude a node. p may be nil.
func (p *peers) filters() bool {
	return p != nil && len(p.hard)+len(p.together)+len(p.apart)+len(p.repelledBy) > 0
}

// awaitsOthers reports whether binding another Pod, or beginning to stop one, can make a node acceptable. p may be nil.
func (p *peers) awaitsOthers() bool { return p != nil && len(p.hard)+len(p.together) > 0 }

// excludes returns why other Pods keep the Pod from node i, or "" if they do not.
func (p *peers) excludes(i int32) string {
	for at := range p.hard {
		switch c := &p.hard[at]; {
		case c.domain[i] == noDomain:
			return unlabelled
		case !c.allows(i):
			return skewed
		}
	}
	switch {
	case len(p.together) > 0 && !p.hasCompany(i):
		return notTogether
	case anyAt(p.apart, i):
		return ownDistance
	case anyAt(p.repelledBy, i):
		return theirDistance
	}
	return ""
}

// hasCompany reports whether node i satisfies the Pod's required affinity.
func (p *peers) hasCompany(i int32) bool {
	near, first := true, p.mayBeFirst
	for _, t := range p.together {
		if t.domain[i] == noDomain {
			return false
		}
		near = near && t.at(i) > 0
		first = first && t.total == 0
	}
	return near || first
}

func anyAt(tallies []*tally, i int32) bool {
	for _, t := range tallies {
		if t.at(i) > 0 {
			return true
		}
	}
	return false
}

// rating is a node that a Pod may go to, with what other Pods contribute to its score.
type rating struct {
	node     int32
	pull     int64
	crowding float64
	score    float64
}

// rate sets the scores of the nodes from the Pod's preferences. The scale depends on all nodes that the Pod may go to.
func (p *peers) rate(nodes []rating) {
	if len(p.pulls) > 0 {
		p.ratePulls(nodes)
	}
	if len(p.soft) > 0 {
		p.rateCrowding(nodes)
	}
}

func (p *peers) ratePulls(nodes []rating) {
	least, most := int64(math.MaxInt64), int64(math.MinInt64)
	for at := range nodes {
		n := &nodes[at]
		for _, pull := range p.pulls {
			n.pull += int64(pull.weight) * int64(pull.at(n.node))
		}
		least, most = min(least, n.pull), max(most, n.pull)
	}
	if least >= most {
		return
	}
	scale := weightPodAffinity * 100 / float64(most-least)
	for at := range nodes {
		nodes[at].score += scale * float64(nodes[at].pull-least)
	}
}

// rateCrowding prefers the nodes whose domains have the fewest Pods. A node that lacks a label gets no points.
func (p *peers) rateCrowding(nodes []rating) {
	for _, c := range p.soft {
		weight := domainWeight(c.size)
		for at := range nodes {
			nodes[at].crowding += weight*float64(c.at(nodes[at].node)) + float64(c.maxSkew-1)
		}
	}
	least, most := math.Inf(1), 0.0
	for _, n := range nodes {
		if p.inAllDomains(n.node) {
			least, most = min(least, n.crowding), max(most, n.crowding)
		}
	}
	for at := range nodes {
		switch n := &nodes[at]; {
		case !p.inAllDomains(n.node):
		case most == 0:
			n.score += weightSpread * 100
		default:
			n.score += weightSpread * 100 * (most + least - n.crowding) / most
		}
	}
}

func (p *peers) inAllDomains(i int32) bool {
	return !slices.ContainsFunc(p.soft, func(c constraint) bool { return c.domain[i] == noDomain })
}
