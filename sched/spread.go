package sched

import (
	"maps"
	"math"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/state"
)

// constraint is a topology spread constraint of the Pod that is being placed.
type constraint struct {
	*tally
	maxSkew    int32
	minDomains int32
	self       int32 // 1 if the constraint selects the Pod itself
}

// allows reports whether the skew stays within its limit if the Pod goes to node i.
func (c *constraint) allows(i int32) bool {
	least := c.least
	if c.size < int(c.minDomains) { // The missing domains count as empty.
		least = 0
	}
	return c.at(i)+c.self-least <= c.maxSkew
}

// domainWeight returns how much one Pod adds to the crowding of a domain. As in kube-scheduler, it grows with the
// number of domains, so that a second Pod on a host counts for more than a second Pod in a zone.
func domainWeight(domains int) float64 { return math.Log(float64(domains + 2)) }

// constraintsOf returns the Pod's constraints that have the given value of whenUnsatisfiable.
func (v *View) constraintsOf(p *corev1.Pod, action corev1.UnsatisfiableConstraintAction) []constraint {
	var keys []string
	for i := range p.Spec.TopologySpreadConstraints {
		if c := &p.Spec.TopologySpreadConstraints[i]; c.WhenUnsatisfiable == action {
			keys = append(keys, c.TopologyKey)
		}
	}
	var out []constraint
	for i := range p.Spec.TopologySpreadConstraints {
		if c := &p.Spec.TopologySpreadConstraints[i]; c.WhenUnsatisfiable == action {
			out = append(out, v.newConstraint(p, c, v.spreadTopology(p, c, keys)))
		}
	}
	return out
}

func (v *View) newConstraint(p *corev1.Pod, c *corev1.TopologySpreadConstraint, t *topology) constraint {
	pods := filterOf(c.LabelSelector)
	pods.addKeys(c.MatchLabelKeys, metav1.LabelSelectorOpIn, p.Labels)
	if len(pods.requirements) == 0 { // In Kubernetes, an empty selector counts no Pods here.
		pods = labelFilter{}
	}
	out := constraint{
		tally:      v.tallyOf(t, countStaying, newSelector(pods, []string{p.Namespace}, labelFilter{})),
		maxSkew:    c.MaxSkew,
		minDomains: ptr.Deref(c.MinDomains, 1),
	}
	if pods.matches(p.Labels) {
		out.self = 1
	}
	return out
}

// spreadKey identifies the nodes that a constraint spreads over, and their domains.
type spreadKey struct {
	class           string
	key, keys       string
	affinity, taint bool // whether they are honoured
}

// spreadTopology returns the domains of a constraint. It leaves out the nodes that lack one of the keys, and those that
// the constraint's policies exclude.
func (v *View) spreadTopology(p *corev1.Pod, c *corev1.TopologySpreadConstraint, keys []string) *topology {
	const honor, ignore = corev1.NodeInclusionPolicyHonor, corev1.NodeInclusionPolicyIgnore
	id := spreadKey{
		class:    classKey(p),
		key:      c.TopologyKey,
		keys:     strings.Join(keys, ","),
		affinity: ptr.Deref(c.NodeAffinityPolicy, honor) == honor,
		taint:    ptr.Deref(c.NodeTaintsPolicy, ignore) == honor,
	}
	if known := v.spreads[id]; known != nil {
		return known
	}
	required := nodeaffinity.GetRequiredNodeAffinity(p)
	v.spreads[id] = v.newTopology(func(n *corev1.Node) (string, bool) {
		excluded := !hasLabels(n, keys) ||
			id.affinity && !matchesNode(required, n) ||
			id.taint && v.nodes[v.byName[n.Name]].repels(p) != ""
		return n.Labels[c.TopologyKey], !excluded
	})
	return v.spreads[id]
}

func hasLabels(n *corev1.Node, keys []string) bool {
	return !slices.ContainsFunc(keys, func(key string) bool { return !metav1.HasLabel(n.ObjectMeta, key) })
}

// serviceConstraints returns the default constraints for a Pod without a controller: it spreads over hosts and zones
// with the other Pods of its Services. The result is nil if no Service selects the Pod.
func (v *View) serviceConstraints(p *corev1.Pod) []constraint {
	if len(p.Labels) == 0 {
		return nil
	}
	shared := map[string]string{}
	for _, service := range v.servicesIn(p.Namespace).candidates(p.Labels) {
		if f := serviceFilter(service); f.matches(p.Labels) {
			maps.Copy(shared, service.Spec.Selector)
		}
	}
	if len(shared) == 0 {
		return nil
	}
	s := newSelector(filterOf(&metav1.LabelSelector{MatchLabels: shared}), []string{p.Namespace}, labelFilter{})
	out := []constraint{{tally: v.tallyOf(v.topologyOf(corev1.LabelHostname), countStaying, s), maxSkew: 1}}
	if v.zones.size > 1 {
		out = append(out, constraint{tally: v.tallyOf(v.zones, countStaying, s), maxSkew: 1})
	}
	return out
}

func (v *View) servicesIn(namespace string) *filterIndex[*corev1.Service] {
	if known := v.services[namespace]; known != nil {
		return known
	}
	index := &filterIndex[*corev1.Service]{}
	for service := range state.List[*corev1.Service](v.reader, namespace) {
		if f := serviceFilter(service); len(f.requirements) > 0 {
			index.add(&f, service)
		}
	}
	v.services[namespace] = index
	return index
}

func serviceFilter(s *corev1.Service) labelFilter {
	return filterOf(&metav1.LabelSelector{MatchLabels: s.Spec.Selector})
}
