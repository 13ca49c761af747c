package sched

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// requiredAffinityWeight is the score weight of an existing Pod's required affinity, like kube-scheduler's
// hardPodAffinityWeight.
const requiredAffinityWeight = 1

// affinityTerm is a term of Pod affinity or anti-affinity.
type affinityTerm struct {
	selector    *podSelector
	topologyKey string // the node label that defines the domains
	weight      int32  // positive if it attracts, negative if it repels; 0 for required anti-affinity
}

// podAffinity holds a Pod's terms of affinity and anti-affinity.
type podAffinity struct {
	labels               map[string]string // the Pod's labels, on which matchLabelKeys and mismatchLabelKeys depend
	requiredAffinity     []affinityTerm
	requiredAntiAffinity []affinityTerm
	preferred            []affinityTerm
}

// podAffinityOf returns nil if the Pod has neither affinity nor anti-affinity to other Pods.
func podAffinityOf(p *corev1.Pod) *podAffinity {
	spec := p.Spec.Affinity
	if spec == nil || spec.PodAffinity == nil && spec.PodAntiAffinity == nil {
		return nil
	}
	a := &podAffinity{labels: p.Labels}
	if affinity := spec.PodAffinity; affinity != nil {
		required := affinity.RequiredDuringSchedulingIgnoredDuringExecution
		a.requiredAffinity = requiredTerms(p, required, requiredAffinityWeight)
		a.addPreferred(p, affinity.PreferredDuringSchedulingIgnoredDuringExecution, 1)
	}
	if antiAffinity := spec.PodAntiAffinity; antiAffinity != nil {
		a.requiredAntiAffinity = requiredTerms(p, antiAffinity.RequiredDuringSchedulingIgnoredDuringExecution, 0)
		a.addPreferred(p, antiAffinity.PreferredDuringSchedulingIgnoredDuringExecution, -1)
	}
	return a
}

func requiredTerms(p *corev1.Pod, terms []corev1.PodAffinityTerm, weight int32) []affinityTerm {
	var out []affinityTerm
	for i := range terms {
		out = append(out, newAffinityTerm(p, &terms[i], weight))
	}
	return out
}

func (a *podAffinity) addPreferred(p *corev1.Pod, terms []corev1.WeightedPodAffinityTerm, sign int32) {
	for i := range terms {
		a.preferred = append(a.preferred, newAffinityTerm(p, &terms[i].PodAffinityTerm, sign*terms[i].Weight))
	}
}

func newAffinityTerm(p *corev1.Pod, t *corev1.PodAffinityTerm, weight int32) affinityTerm {
	pods := parseSelector(t.LabelSelector)
	pods.addKeys(t.MatchLabelKeys, metav1.LabelSelectorOpIn, p.Labels)
	pods.addKeys(t.MismatchLabelKeys, metav1.LabelSelectorOpNotIn, p.Labels)
	namespaces := t.Namespaces
	if len(namespaces) == 0 && t.NamespaceSelector == nil {
		namespaces = []string{p.Namespace}
	}
	return affinityTerm{newPodSelector(pods, namespaces, parseSelector(t.NamespaceSelector)), t.TopologyKey, weight}
}

// addIncomingTerms adds the affinity and anti-affinity of the incoming Pod.
func (x *topologyCounts) addIncomingTerms(rules *interPodRules, p *corev1.Pod, a *podAffinity) {
	// As in Kubernetes, only a Pod that matches all terms of required affinity satisfies any of them.
	var selectors []*podSelector
	for _, t := range a.requiredAffinity {
		selectors = append(selectors, t.selector)
	}
	for _, t := range a.requiredAffinity {
		rules.affinity = append(rules.affinity, x.counterFor(x.topologyOf(t.topologyKey), countBound, selectors...))
	}
	rules.matchesOwnAffinity = selectsPod(x.reader, p, selectors...)
	for _, t := range a.requiredAntiAffinity {
		rules.antiAffinity = append(rules.antiAffinity, x.counterFor(x.topologyOf(t.topologyKey), countAll, t.selector))
	}
	for _, t := range a.preferred {
		counter := x.counterFor(x.topologyOf(t.topologyKey), countAll, t.selector)
		rules.preferred = append(rules.preferred, weightedCounter{counter, t.weight})
	}
}

// existingAffinityTerm is a term of existing Pods. It affects the incoming Pods that it selects.
type existingAffinityTerm struct {
	affinityTerm
	pods    []*podInfo     // the Pods that have the term; nil once counter is set
	counter *domainCounter // counts those Pods; nil until the term selects an incoming Pod
}

type existingTermKey struct {
	selector, topologyKey string
	weight                int32
}

// indexAffinityTerms records the terms of an existing Pod.
func (x *topologyCounts) indexAffinityTerms(pi *podInfo) {
	a := pi.requirements.affinity
	for _, t := range slices.Concat(a.requiredAffinity, a.requiredAntiAffinity, a.preferred) {
		key := existingTermKey{t.selector.id, t.topologyKey, t.weight}
		term := x.existingTerms[key]
		if term == nil {
			term = &existingAffinityTerm{affinityTerm: t}
			x.existingTerms[key] = term
			x.existingTermIndex.add(&t.selector.pods, term)
		}
		if term.counter != nil {
			term.counter.track(pi)
		} else {
			term.pods = append(term.pods, pi)
		}
	}
}

// addExistingTerms adds the terms of existing Pods that select the incoming Pod.
func (x *topologyCounts) addExistingTerms(rules *interPodRules, p *corev1.Pod) {
	for _, term := range x.existingTermIndex.candidates(p.Labels) {
		if !selectsPod(x.reader, p, term.selector) {
			continue
		}
		if term.counter == nil {
			term.counter = newDomainCounter(x.topologyOf(term.topologyKey), countAll)
			for _, pi := range term.pods {
				term.counter.track(pi)
			}
			term.pods = nil
		}
		if term.weight == 0 {
			rules.existingAntiAffinity = append(rules.existingAntiAffinity, term.counter)
		} else {
			rules.preferred = append(rules.preferred, weightedCounter{term.counter, term.weight})
		}
	}
}
