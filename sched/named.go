package sched

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// namedNode returns the one node that a Pod's required affinity names, as that of a DaemonSet's Pod does, and a copy of
// the Pod without that requirement. All Pods of a DaemonSet then share one class. If the affinity does not come down to
// one name, it returns "" and p.
func namedNode(p *corev1.Pod) (name string, rest *corev1.Pod) {
	affinity := nodeAffinity(p)
	if affinity == nil || affinity.RequiredDuringSchedulingIgnoredDuringExecution == nil {
		return "", p
	}
	var terms []corev1.NodeSelectorTerm
	unconditional := false // a term requires nothing but the name
	for _, t := range affinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms {
		at := slices.IndexFunc(t.MatchFields, namesOneNode)
		if at < 0 || name != "" && name != t.MatchFields[at].Values[0] {
			return "", p
		}
		name = t.MatchFields[at].Values[0]
		t.MatchFields = slices.Delete(slices.Clone(t.MatchFields), at, at+1)
		unconditional = unconditional || len(t.MatchFields)+len(t.MatchExpressions) == 0
		terms = append(terms, t)
	}
	if name == "" {
		return "", p
	}
	rest = &corev1.Pod{Spec: corev1.PodSpec{NodeSelector: p.Spec.NodeSelector, Tolerations: p.Spec.Tolerations}}
	rest.Spec.Containers, rest.Spec.InitContainers = p.Spec.Containers, p.Spec.InitContainers // for the QoS class
	if !unconditional {
		rest.Spec.Affinity = &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{
			RequiredDuringSchedulingIgnoredDuringExecution: &corev1.NodeSelector{NodeSelectorTerms: terms},
		}}
	}
	return name, rest
}

func namesOneNode(r corev1.NodeSelectorRequirement) bool {
	return r.Key == metav1.ObjectNameField && r.Operator == corev1.NodeSelectorOpIn && len(r.Values) == 1
}

// candidates returns the nodes that d's class allows, or only the named one of them.
func (v *View) candidates(d *demand) []int32 {
	if d.named == "" {
		return d.class.allowed
	}
	if i, ok := v.byName[d.named]; ok {
		if at, allowed := slices.BinarySearch(d.class.allowed, i); allowed {
			return d.class.allowed[at : at+1]
		}
	}
	return nil
}
