package sched

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/state"
)

// labelRequirement is one condition on a label. The scheduler evaluates requirements itself, because labels.Selector
// validates them again with regular expressions. That validation takes longer than placing the Pod.
type labelRequirement = metav1.LabelSelectorRequirement

// labelSelector is a parsed metav1.LabelSelector. The zero value matches nothing.
type labelSelector struct {
	specified    bool
	requirements []labelRequirement
}

func parseSelector(s *metav1.LabelSelector) labelSelector {
	if s == nil {
		return labelSelector{}
	}
	sel := labelSelector{specified: true}
	sel.addKeys(slices.Sorted(maps.Keys(s.MatchLabels)), metav1.LabelSelectorOpIn, s.MatchLabels)
	sel.requirements = append(sel.requirements, s.MatchExpressions...)
	return sel
}

// addKeys adds a requirement for each of the keys, with the value that it has in labels. It skips keys that are not in
// labels.
func (sel *labelSelector) addKeys(keys []string, operator metav1.LabelSelectorOperator, labels map[string]string) {
	for _, key := range keys {
		if value, ok := labels[key]; ok {
			r := labelRequirement{Key: key, Operator: operator, Values: []string{value}}
			sel.requirements = append(sel.requirements, r)
		}
	}
}

func (sel *labelSelector) matches(labels map[string]string) bool {
	for i := range sel.requirements {
		if !matchesRequirement(labels, &sel.requirements[i]) {
			return false
		}
	}
	return sel.specified
}

func matchesRequirement(labels map[string]string, r *labelRequirement) bool {
	value, ok := labels[r.Key]
	switch r.Operator {
	case metav1.LabelSelectorOpIn:
		return ok && slices.Contains(r.Values, value)
	case metav1.LabelSelectorOpNotIn:
		return !ok || !slices.Contains(r.Values, value)
	case metav1.LabelSelectorOpExists:
		return ok
	}
	return !ok
}

// id returns the same text for equal selectors. Labels cannot contain the separators.
func (sel *labelSelector) id() string {
	if !sel.specified {
		return "!"
	}
	var id strings.Builder
	for _, r := range sel.requirements {
		id.WriteString(r.Key + " " + string(r.Operator) + " " + strings.Join(r.Values, ",") + ";")
	}
	return id.String()
}

type labelPair struct{ key, value string }

// requiredLabel returns a label that everything the selector matches must have. It returns false if there is none.
func (sel *labelSelector) requiredLabel() (labelPair, bool) {
	for _, r := range sel.requirements {
		if r.Operator == metav1.LabelSelectorOpIn && len(r.Values) == 1 {
			return labelPair{r.Key, r.Values[0]}, true
		}
	}
	return labelPair{}, false
}

// podSelector selects Pods by their labels and namespaces.
type podSelector struct {
	id              string // the same for equal selectors
	pods            labelSelector
	namespaces      []string
	namespaceLabels labelSelector // selects further namespaces by their labels
}

func newPodSelector(pods labelSelector, namespaces []string, namespaceLabels labelSelector) *podSelector {
	return &podSelector{
		id:              pods.id() + "|" + strings.Join(namespaces, ",") + "|" + namespaceLabels.id(),
		pods:            pods,
		namespaces:      namespaces,
		namespaceLabels: namespaceLabels,
	}
}

// selectsPod reports whether every selector selects the Pod.
func selectsPod(r state.Reader, p *corev1.Pod, selectors ...*podSelector) bool {
	for _, s := range selectors {
		if !s.pods.matches(p.Labels) {
			return false
		}
		if !slices.Contains(s.namespaces, p.Namespace) && !matchesNamespace(r, &s.namespaceLabels, p.Namespace) {
			return false
		}
	}
	return true
}

func matchesNamespace(r state.Reader, sel *labelSelector, name string) bool {
	if !sel.specified {
		return false
	}
	if namespace, ok := state.Get[*corev1.Namespace](r, state.Key{Name: name}); ok {
		return sel.matches(namespace.Labels)
	}
	return sel.matches(map[string]string{corev1.LabelMetadataName: name})
}

// selectorIndex holds items that each have a label selector. It finds the items that may match a Pod without trying all
// of them. The zero value is empty.
type selectorIndex[T any] struct {
	byLabel   map[labelPair][]T
	unindexed []T
}

func (x *selectorIndex[T]) add(sel *labelSelector, item T) {
	label, ok := sel.requiredLabel()
	if !ok {
		x.unindexed = append(x.unindexed, item)
		return
	}
	if x.byLabel == nil {
		x.byLabel = map[labelPair][]T{}
	}
	x.byLabel[label] = append(x.byLabel[label], item)
}

// candidates returns the items whose selectors may match the labels, in no particular order.
func (x *selectorIndex[T]) candidates(labels map[string]string) []T {
	found := slices.Clip(x.unindexed)
	if len(x.byLabel) == 0 {
		return found
	}
	for key, value := range labels {
		found = append(found, x.byLabel[labelPair{key, value}]...)
	}
	return found
}
