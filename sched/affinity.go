package sched

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// requiredAffinityWeight is how strongly a Pod attracts the Pods that it requires to be near, as in kube-scheduler.
const requiredAffinityWeight = 1

// podTerm is a term of Pod affinity or anti-affinity.
type podTerm struct {
	selector *selector
	key      string // the node label that defines the domains
	weight   int32  // positive if it attracts, negative if it repels; 0 for required anti-affinity
}

// podAffinity holds a Pod's terms of affinity and anti-affinity.
type podAffinity struct {
	labels    map[string]string // the Pod's labels, on which matchLabelKeys and mismatchLabelKeys depend
	together  []podTerm         // required affinity
	apart     []podTerm         // required anti-affinity
	preferred []podTerm
}

// podAffinityOf returns nil if the Pod has neither affinity nor anti-affinity to other Pods.
func podAffinityOf(p *corev1.Pod) *podAffinity {
	spec := p.Spec.Affinity
	if spec == nil || spec.PodAffinity == nil && spec.PodAntiAffinity == nil {
		return nil
	}
	a := &podAffinity{labels: p.Labels}
	if near := spec.PodAffinity; near != nil {
		a.together = requiredTerms(p, near.RequiredDuringSchedulingIgnoredDuringExecution, requiredAffinityWeight)
		a.addPreferred(p, near.PreferredDuringSchedulingIgnoredDuringExecution, 1)
	}
	if far := spec.PodAntiAffinity; far != nil {
		a.apart = requiredTerms(p, far.RequiredDuringSchedulingIgnoredDuringExecution, 0)
		a.addPreferred(p, far.PreferredDuringSchedulingIgnoredDuringExecution, -1)
	}
	return a
}

func requiredTerms(p *corev1.Pod, terms []corev1.PodAffinityTerm, weight int32) []podTerm {
	var out []podTerm
	for i := range terms {
		out = append(out, newPodTerm(p, &terms[i], weight))
	}
	return out
}

func (a *podAffinity) addPreferred(p *corev1.Pod, terms []corev1.WeightedPodAffinityTerm, sign int32) {
	for i := range terms {
		a.preferred = append(a.preferred, newPodTerm(p, &terms[i].PodAffinityTerm, sign*terms[i].Weight))
	}
}

func newPodTerm(p *corev1.Pod, t *corev1.PodAffinityTerm, weight int32) podTerm {
	pods := filterOf(t.LabelSelector)
	pods.addKeys(t.MatchLabelKeys, metav1.LabelSelectorOpIn, p.Labels)
	pods.addKeys(t.MismatchLabelKeys, metav1.LabelSelectorOpNotIn, p.Labels)
	namespaces := t.Namespaces
	if len(namespaces) == 0 && t.NamespaceSelector == nil {
		namespaces = []string{p.Namespace}
	}
	return podTerm{newSelector(pods, namespaces, filterOf(t.NamespaceSelector)), t.TopologyKey, weight}
}

// addOwnTerms adds the affinity and anti-affinity of the Pod that is being placed.
func (v *View) addOwnTerms(to *peers, p *corev1.Pod, a *podAffinity) {
	// As in Kubernetes, only a Pod that matches all terms of required affinity satisfies any of them.
	var all []*selector
	for _, t := range a.together {
		all = append(all, t.selector)
	}
	for _, t := range a.together {
		to.together = append(to.together, v.tallyOf(v.topologyOf(t.key), countBound, all...))
	}
	to.mayBeFirst = v.matches(p, all...)
	for _, t := range a.apart {
		to.apart = append(to.apart, v.tallyOf(v.topologyOf(t.key), countAll, t.selector))
	}
	for _, t := range a.preferred {
		to.pulls = append(to.pulls, pull{v.tallyOf(v.topologyOf(t.key), countAll, t.selector), t.weight})
	}
}

// stance is a term that residents have, and which affects the Pods that it selects when these are placed.
type stance struct {
	podTerm
	holders []*resident // until there is a tally
	tally   *tally      // of the residents that have the term; nil until it selects a Pod that is being placed
}

type stanceKey struct {
	selector, key string
	weight        int32
}

// addStances records the terms of a resident.
func (v *View) addStances(r *resident) {
	a := r.needs.affinity
	for _, t := range slices.Concat(a.together, a.apart, a.preferred) {
		key := stanceKey{t.selector.id, t.key, t.weight}
		s := v.stances[key]
		if s == nil {
			s = &stance{podTerm: t}
			v.stances[key] = s
			v.concerning.add(&t.selector.pods, s)
		}
		if s.tally != nil {
			s.tally.track(r)
		} else {
			s.holders = append(s.holders, r)
		}
	}
}

// addTheirTerms adds the terms of residents that select the Pod that is being placed.
func (v *View) addTheirTerms(to *peers, p *corev1.Pod) {
	for _, s := range v.concerning.candidates(p.Labels) {
		if !v.matches(p, s.selector) {
			continue
		}
		if s.tally == nil {
			s.tally = newTally(v.topologyOf(s.key), countAll)
			for _, r := range s.holders {
				s.tally.track(r)
			}
			s.holders = nil
		}
		if s.weight == 0 {
			to.repelledBy = append(to.repelledBy, s.tally)
		} else {
			to.pulls = append(to.pulls, pull{s.tally, s.weight})
		}
	}
}
