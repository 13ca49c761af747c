package sched

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// splitRequiredNode handles a Pod whose required affinity names a single node, such as a DaemonSet Pod. It returns the
// node's name, and a copy of the Pod without that requirement. All Pods of a DaemonSet then share one class. If the
// affinity does not select exactly one name, it returns "" and p.
func splitRequiredNode(p *corev1.Pod) (name string, rest *corev1.Pod) {
	affinity := nodeAffinity(p)
	if affinity == nil || affinity.RequiredDuringSchedulingIgnoredDuringExecution == nil {
		return "", p
	}
	var terms []corev1.NodeSelectorTerm
	unconditional := false // a term requires nothing but the name
	for _, t := range affinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms {
		index := slices.IndexFunc(t.MatchFields, namesOneNode)
		if index < 0 || name != "" && name != t.MatchFields[index].Values[0] {
			return "", p
		}
		name = t.MatchFields[index].Values[0]
		t.MatchFields = slices.Delete(slices.Clone(t.MatchFields), index, index+1)
		unconditional = unconditional || len(t.MatchFields) == 0 && len(t.MatchExpressions) == 0
		terms = append(terms, t)
	}
	if name == "" {
		return "", p
	}
	rest = &corev1.Pod{Spec: corev1.PodSpec{NodeSelector: p.Spec.NodeSelector, Tolerations: p.Spec.Tolerations}}
	rest.Annotations = p.Annotations // for Docker options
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

// candidateNodes returns the nodes that the incoming Pod's class allows, narrowed to the Pod's required node if it has
// one.
func (s *nodeSet) candidateNodes(in *incomingPod) []int32 {
	if in.requiredNode == "" {
		return in.class.allowed
	}
	if i, ok := s.byName[in.requiredNode]; ok {
		if index, allowed := slices.BinarySearch(in.class.allowed, i); allowed {
			return in.class.allowed[index : index+1]
		}
	}
	return nil
}
