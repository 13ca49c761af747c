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

// spreadConstraint is a topology spread constraint of the incoming Pod.
type spreadConstraint struct {
	*domainCounter
	maxSkew    int32
	minDomains int32
	selfMatch  int32 // 1 if the constraint selects the Pod itself
}

// withinMaxSkew reports whether the skew stays within its limit if the Pod goes to node i.
func (c *spreadConstraint) withinMaxSkew(i int32) bool {
	globalMin := c.minCount
	if c.numDomains < int(c.minDomains) { // The missing domains count as empty.
		globalMin = 0
	}
	return c.countAt(i)+c.selfMatch-globalMin <= c.maxSkew
}

// domainWeight returns how much one Pod adds to the spread penalty of a domain. As in kube-scheduler, it grows with the
// number of domains, so that a second Pod on a host counts for more than a second Pod in a zone.
func domainWeight(domains int) float64 { return math.Log(float64(domains + 2)) }

// constraintsOf returns the Pod's constraints that have the given value of whenUnsatisfiable.
func (x *topologyCounts) constraintsOf(p *corev1.Pod, action corev1.UnsatisfiableConstraintAction) []spreadConstraint {
	var keys []string
	for i := range p.Spec.TopologySpreadConstraints {
		if c := &p.Spec.TopologySpreadConstraints[i]; c.WhenUnsatisfiable == action {
			keys = append(keys, c.TopologyKey)
		}
	}
	var out []spreadConstraint
	for i := range p.Spec.TopologySpreadConstraints {
		if c := &p.Spec.TopologySpreadConstraints[i]; c.WhenUnsatisfiable == action {
			out = append(out, x.newConstraint(p, c, x.spreadTopology(p, c, keys)))
		}
	}
	return out
}

func (x *topologyCounts) newConstraint(
	p *corev1.Pod, c *corev1.TopologySpreadConstraint, t *topology,
) spreadConstraint {
	pods := parseSelector(c.LabelSelector)
	pods.addKeys(c.MatchLabelKeys, metav1.LabelSelectorOpIn, p.Labels)
	if len(pods.requirements) == 0 { // In Kubernetes, an empty selector counts no Pods here.
		pods = labelSelector{}
	}
	selector := newPodSelector(pods, []string{p.Namespace}, labelSelector{})
	out := spreadConstraint{
		domainCounter: x.counterFor(t, countNonTerminating, selector),
		maxSkew:       c.MaxSkew,
		minDomains:    ptr.Deref(c.MinDomains, 1),
	}
	if pods.matches(p.Labels) {
		out.selfMatch = 1
	}
	return out
}

// spreadKey identifies the nodes that a constraint spreads over, and their domains.
type spreadKey struct {
	class           string
	key, keys       string
	affinity, taint bool // whether nodeAffinityPolicy and nodeTaintsPolicy are Honor
	// skipLeaving is set for required spreading over hosts. Otherwise a drained node would be the emptiest domain, and
	// its own Pods could go nowhere. A zone still counts, so that scaling down never gives one up.
	skipLeaving bool
}

// spreadTopology returns the domains of a constraint. It skips the nodes that lack one of the keys, and the nodes that
// the constraint's policies exclude.
func (x *topologyCounts) spreadTopology(p *corev1.Pod, c *corev1.TopologySpreadConstraint, keys []string) *topology {
	const honor, ignore = corev1.NodeInclusionPolicyHonor, corev1.NodeInclusionPolicyIgnore
	id := spreadKey{
		class:    classKey(p),
		key:      c.TopologyKey,
		keys:     strings.Join(keys, ","),
		affinity: ptr.Deref(c.NodeAffinityPolicy, honor) == honor,
		taint:    ptr.Deref(c.NodeTaintsPolicy, ignore) == honor,
	}
	id.skipLeaving = c.TopologyKey == corev1.LabelHostname && c.WhenUnsatisfiable == corev1.DoNotSchedule
	if known := x.spreadTopologies[id]; known != nil {
		return known
	}
	required := nodeaffinity.GetRequiredNodeAffinity(p)
	x.spreadTopologies[id] = x.newTopology(func(n *corev1.Node) (string, bool) {
		excluded := !hasLabels(n, keys) ||
			id.skipLeaving && x.nodes[x.byName[n.Name]].isLeaving() ||
			id.affinity && !matchesNode(required, n) ||
			id.taint && x.nodes[x.byName[n.Name]].filterTaints(p) != ""
		return n.Labels[c.TopologyKey], !excluded
	})
	return x.spreadTopologies[id]
}

func hasLabels(n *corev1.Node, keys []string) bool {
	return !slices.ContainsFunc(keys, func(key string) bool { return !metav1.HasLabel(n.ObjectMeta, key) })
}

// serviceConstraints returns the default constraints for a Pod without a controller: it spreads over hosts and zones
// with the other Pods of its Services. The result is nil if no Service selects the Pod.
func (x *topologyCounts) serviceConstraints(p *corev1.Pod) []spreadConstraint {
	if len(p.Labels) == 0 {
		return nil
	}
	shared := map[string]string{}
	for _, service := range x.servicesIn(p.Namespace).candidates(p.Labels) {
		if sel := serviceSelector(service); sel.matches(p.Labels) {
			maps.Copy(shared, service.Spec.Selector)
		}
	}
	if len(shared) == 0 {
		return nil
	}
	pods := parseSelector(&metav1.LabelSelector{MatchLabels: shared})
	s := newPodSelector(pods, []string{p.Namespace}, labelSelector{})
	hosts := x.topologyOf(corev1.LabelHostname)
	out := []spreadConstraint{{domainCounter: x.counterFor(hosts, countNonTerminating, s), maxSkew: 1}}
	if x.zones.numDomains > 1 {
		out = append(out, spreadConstraint{domainCounter: x.counterFor(x.zones, countNonTerminating, s), maxSkew: 1})
	}
	return out
}

func (x *topologyCounts) servicesIn(namespace string) *selectorIndex[*corev1.Service] {
	if known := x.services[namespace]; known != nil {
		return known
	}
	index := &selectorIndex[*corev1.Service]{}
	for service := range state.List[*corev1.Service](x.reader, namespace) {
		if sel := serviceSelector(service); len(sel.requirements) > 0 {
			index.add(&sel, service)
		}
	}
	x.services[namespace] = index
	return index
}

func serviceSelector(s *corev1.Service) labelSelector {
	return parseSelector(&metav1.LabelSelector{MatchLabels: s.Spec.Selector})
}
