package health

import (
	"iter"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// maxScans is how many Services of one round get an index of their own. An index of a whole namespace costs about as
// much as that many scans.
const maxScans = 8

// generatedLabels are the labels that controllers add to Pods. No template has them.
var generatedLabels = []string{
	"statefulset.kubernetes.io/pod-name",
	"apps.kubernetes.io/pod-index",
	"controller-revision-hash",
	"pod-template-hash",
}

// selectedWorkloads returns the workloads and bare Pods whose Pods a Service selects.
func selectedWorkloads(in *inputs, svc *corev1.Service) []Ref {
	in.watch(Ref{Namespace: svc.Namespace, Part: partWorkloadsAndLabels})
	return indexFor(in, svc).selectedBy(svc)
}

// indexFor returns an index that has at least the workloads that a Service selects.
func indexFor(in *inputs, svc *corev1.Service) templateIndex {
	known := oncePerRound(in, func() map[state.Key]templateIndex { return map[state.Key]templateIndex{} })
	key, filter := state.KeyOf(svc), templateSelector(svc)
	if known[key] == nil && len(known) >= maxScans {
		key, filter = state.Key{Namespace: svc.Namespace}, nil
	}
	if known[key] != nil {
		return known[key]
	}
	index, selector := templateIndex{}, filter.AsSelectorPreValidated()
	for obj := range workloadsIn(in.view, svc.Namespace) {
		if selector.Matches(PodLabels(obj)) {
			index.add(obj)
		}
	}
	known[key] = index
	return index
}

// templateSelector returns the part of a Service's selector that a Pod template can match.
func templateSelector(svc *corev1.Service) labels.Set {
	selector := maps.Clone(svc.Spec.Selector)
	for _, key := range generatedLabels {
		delete(selector, key)
	}
	return selector
}

// templateIndex finds workloads and bare Pods by a label of their Pods.
type templateIndex map[label][]object.Object

type label struct{ key, value string }

func (index templateIndex) add(workload object.Object) {
	for key, value := range PodLabels(workload) {
		l := label{key, value}
		index[l] = append(index[l], workload)
	}
}

// selectedBy returns the workloads of the index that a Service selects.
func (index templateIndex) selectedBy(svc *corev1.Service) (selected []Ref) {
	var candidates []object.Object
	for key, value := range svc.Spec.Selector {
		found := index[label{key, value}]
		switch {
		case slices.Contains(generatedLabels, key):
		case len(found) == 0:
			return nil
		case candidates == nil || len(found) < len(candidates):
			candidates = found
		}
	}
	if set, _, ok := object.SplitOrdinal(svc.Spec.Selector[generatedLabels[0]]); ok && candidates == nil {
		return []Ref{{Kind: "StatefulSet", Namespace: svc.Namespace, Name: set}}
	}
	selector := templateSelector(svc).AsSelectorPreValidated()
	for _, obj := range candidates {
		if selector.Matches(PodLabels(obj)) {
			selected = append(selected, RefOf(obj))
		}
	}
	return selected
}

// workloadsIn yields the workloads and Pods of a namespace that have no owner.
func workloadsIn(view state.Reader, namespace string) iter.Seq[object.Object] {
	return func(yield func(object.Object) bool) {
		for _, kind := range object.Workloads() {
			for obj := range state.ListKind(view, kind, namespace) {
				if metav1.GetControllerOfNoCopy(obj) == nil && !yield(obj) {
					return
				}
			}
		}
		for pod := range state.ListBy(view, tables.OrphanPods, namespace) {
			if metav1.GetControllerOfNoCopy(pod) == nil && !object.IsOneOff(pod) && !yield(pod) {
				return
			}
		}
	}
}

// PodLabels returns the labels of a Pod, or of a workload's Pods.
func PodLabels(obj object.Object) labels.Set {
	if w := object.KindOf(obj).Workload; w != nil {
		return w.Template(obj).Labels
	}
	return obj.GetLabels()
}
