package sched

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/state"
)

// requirement is one condition on a label. The scheduler evaluates requirements itself, because labels.Selector
// validates them again with regular expressions, which takes longer than placing the Pod.
type requirement = metav1.LabelSelectorRequirement

// labelFilter is a label selector. The zero value matches nothing.
type labelFilter struct {
	given        bool
	requirements []requirement
}

func filterOf(s *metav1.LabelSelector) labelFilter {
	if s == nil {
		return labelFilter{}
	}
	f := labelFilter{given: true}
	f.addKeys(slices.Sorted(maps.Keys(s.MatchLabels)), metav1.LabelSelectorOpIn, s.MatchLabels)
	f.requirements = append(f.requirements, s.MatchExpressions...)
	return f
}

// addKeys adds a requirement for each of the keys, with the value that it has in labels. It skips keys without one.
func (f *labelFilter) addKeys(keys []string, operator metav1.LabelSelectorOperator, labels map[string]string) {
	for _, key := range keys {
		if value, ok := labels[key]; ok {
			f.requirements = append(f.requirements, requirement{Key: key, Operator: operator, Values: []string{value}})
		}
	}
}

func (f *labelFilter) matches(labels map[string]string) bool {
	for i := range f.requirements {
		if !meets(labels, &f.requirements[i]) {
			return false
		}
	}
	return f.given
}

func meets(labels map[string]string, r *requirement) bool {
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

// id returns the same text for equal filters. Labels cannot contain the separators.
func (f *labelFilter) id() string {
	if !f.given {
		return "!"
	}
	var id strings.Builder
	for _, r := range f.requirements {
		id.WriteString(r.Key + " " + string(r.Operator) + " " + strings.Join(r.Values, ",") + ";")
	}
	return id.String()
}

type labelPair struct{ key, value string }

// anchor returns a label that everything the filter matches must have. It returns false if there is none.
func (f *labelFilter) anchor() (labelPair, bool) {
	for _, r := range f.requirements {
		if r.Operator == metav1.LabelSelectorOpIn && len(r.Values) == 1 {
			return labelPair{r.Key, r.Values[0]}, true
		}
	}
	return labelPair{}, false
}

// selector selects Pods by their labels and namespaces.
type selector struct {
	id         string // the same for equal selectors
	pods       labelFilter
	namespaces []string
	others     labelFilter // selects further namespaces by their labels
}

func newSelector(pods labelFilter, namespaces []string, others labelFilter) *selector {
	return &selector{
		id:         pods.id() + "|" + strings.Join(namespaces, ",") + "|" + others.id(),
		pods:       pods,
		namespaces: namespaces,
		others:     others,
	}
}

// matches reports whether every selector selects the Pod.
func (v *View) matches(p *corev1.Pod, selectors ...*selector) bool {
	for _, s := range selectors {
		if !s.pods.matches(p.Labels) {
			return false
		}
		if !slices.Contains(s.namespaces, p.Namespace) && !v.matchesNamespace(&s.others, p.Namespace) {
			return false
		}
	}
	return true
}

func (v *View) matchesNamespace(f *labelFilter, name string) bool {
	if !f.given {
		return false
	}
	if namespace, ok := state.Get[*corev1.Namespace](v.reader, state.Key{Name: name}); ok {
		return f.matches(namespace.Labels)
	}
	return f.matches(map[string]string{corev1.LabelMetadataName: name})
}

// filterIndex holds items that each have a filter. It finds those that may match a Pod without trying all of them. The
// zero value is empty.
type filterIndex[T any] struct {
	anchored map[labelPair][]T
	rest     []T
}

func (x *filterIndex[T]) add(f *labelFilter, item T) {
	anchor, ok := f.anchor()
	if !ok {
		x.rest = append(x.rest, item)
		return
	}
	if x.anchored == nil {
		x.anchored = map[labelPair][]T{}
	}
	x.anchored[anchor] = append(x.anchored[anchor], item)
}

// candidates returns the items whose filters may match the labels, in no particular order.
func (x *filterIndex[T]) candidates(labels map[string]string) []T {
	found := slices.Clip(x.rest)
	if len(x.anchored) == 0 {
		return found
	}
	for key, value := range labels {
		found = append(found, x.anchored[labelPair{key, value}]...)
	}
	return found
}
