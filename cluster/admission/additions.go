package admission

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/kubectl/pkg/util/qos"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/record"
)

// AdditionsRecord holds the fields that admission has added to a Pod. It distinguishes those fields from
// declared ones, even after a rebuild, when the Pods are known only from the nodes' reports.
var AdditionsRecord = &record.Annotation[additions]{Key: "mainstay.dev/admitted"}

// PriorityFields are what a Pod gets from its PriorityClass.
type PriorityFields struct {
	PriorityClassName string                   `json:"priorityClassName,omitempty"`
	Priority          *int32                   `json:"priority,omitempty"`
	PreemptionPolicy  *corev1.PreemptionPolicy `json:"preemptionPolicy,omitempty"`
}

// additions are the values that admission adds to a Pod. They never replace a value that the Pod has.
type additions struct {
	PriorityFields
	AccountFields
	Handler      string                                 `json:"handler,omitempty"`
	Overhead     corev1.ResourceList                    `json:"overhead,omitempty"`
	NodeSelector map[string]string                      `json:"nodeSelector,omitempty"`
	Tolerations  []corev1.Toleration                    `json:"tolerations,omitempty"`
	Resources    map[string]corev1.ResourceRequirements `json:"resources,omitempty"` // keyed by container name
}

func (a additions) empty() bool {
	return a.PriorityFields == PriorityFields{} && a.AccountFields.empty() && a.Handler == "" &&
		len(a.Overhead)+len(a.NodeSelector)+len(a.Tolerations)+len(a.Resources) == 0
}

// recordedAdditions returns what admission has added to a Pod.
func recordedAdditions(pod *corev1.Pod) additions {
	a := AdditionsRecord.OrZero(pod)
	a.AccountFields = a.AccountFields.fromRecord(pod)
	return a
}

// unsetIn returns only the additions for fields that the Pod does not set itself.
func (a additions) unsetIn(pod *corev1.Pod) additions {
	spec := &pod.Spec
	clearIfSet(&a.PriorityClassName, spec.PriorityClassName)
	clearIfSet(&a.Priority, spec.Priority)
	clearIfSet(&a.PreemptionPolicy, spec.PreemptionPolicy)
	a.AccountFields = a.AccountFields.unsetIn(spec)
	a.Overhead = without(a.Overhead, spec.Overhead)
	a.NodeSelector = without(a.NodeSelector, spec.NodeSelector)
	a.Tolerations = withoutTolerations(a.Tolerations, spec.Tolerations)
	defaults := a.Resources
	a.Resources = nil
	for c := range podspec.Containers(spec) {
		missing := corev1.ResourceRequirements{
			Requests: without(defaults[c.Name].Requests, c.Resources.Requests),
			Limits:   without(defaults[c.Name].Limits, c.Resources.Limits),
		}
		if len(missing.Requests)+len(missing.Limits) > 0 {
			put(&a.Resources, c.Name, missing)
		}
	}
	return a
}

// addTo applies the additions to the Pod, and records them in AdditionsRecord. It copies the Pod's maps and slices
// instead of modifying them.
func (a additions) addTo(pod *corev1.Pod) {
	a.AccountFields.fill(&pod.Spec)
	a.AccountFields = a.AccountFields.toRecord()
	if a.empty() {
		return
	}
	a.fill(&pod.Spec)
	pod.Status.QOSClass = qos.ComputePodQOS(pod)
	annotations := map[string]string{AdditionsRecord.Key: AdditionsRecord.Encode(a)}
	if a.Handler != "" {
		annotations[podspec.RuntimeHandlerAnnotation] = a.Handler
	}
	pod.Annotations = with(pod.Annotations, annotations)
}

// fill applies the additions to spec, except for the ServiceAccount fields. It writes no AdditionsRecord.
func (a additions) fill(spec *corev1.PodSpec) {
	spec.PriorityClassName = cmp.Or(a.PriorityClassName, spec.PriorityClassName)
	spec.Priority = cmp.Or(a.Priority, spec.Priority)
	spec.PreemptionPolicy = cmp.Or(a.PreemptionPolicy, spec.PreemptionPolicy)
	spec.Overhead = with(spec.Overhead, a.Overhead)
	spec.NodeSelector = with(spec.NodeSelector, a.NodeSelector)
	spec.Tolerations = slices.Concat(spec.Tolerations, a.Tolerations)
	a.combineResources(spec, with)
}

// removeFrom returns a shallow copy of the Pod without the additions and without AdditionsRecord.
func (a additions) removeFrom(pod *corev1.Pod) *corev1.Pod {
	bare := *pod
	spec := &bare.Spec
	clearIfSet(&spec.PriorityClassName, a.PriorityClassName)
	clearIfSet(&spec.Priority, a.Priority)
	clearIfSet(&spec.PreemptionPolicy, a.PreemptionPolicy)
	a.AccountFields.removeFrom(spec)
	spec.Overhead = without(spec.Overhead, a.Overhead)
	spec.NodeSelector = without(spec.NodeSelector, a.NodeSelector)
	spec.Tolerations = withoutTolerations(spec.Tolerations, a.Tolerations)
	a.combineResources(spec, without)
	if AdditionsRecord.Has(pod) {
		AdditionsRecord.Delete(&bare)
		if a.Handler != "" {
			delete(bare.Annotations, podspec.RuntimeHandlerAnnotation)
		}
	}
	return &bare
}

// combineResources replaces the requests and limits of each container with the result of combine.
func (a additions) combineResources(
	spec *corev1.PodSpec, combine func(own, added corev1.ResourceList) corev1.ResourceList,
) {
	if len(a.Resources) == 0 {
		return
	}
	spec.InitContainers, spec.Containers = slices.Clone(spec.InitContainers), slices.Clone(spec.Containers)
	for c := range podspec.Containers(spec) {
		c.Resources.Requests = combine(c.Resources.Requests, a.Resources[c.Name].Requests)
		c.Resources.Limits = combine(c.Resources.Limits, a.Resources[c.Name].Limits)
	}
}

// containerFields yields the init containers and the containers of a Pod, with their field paths below specPath.
func containerFields(specPath string, spec *corev1.PodSpec) iter.Seq2[string, *corev1.Container] {
	return func(yield func(string, *corev1.Container) bool) {
		for i := range spec.InitContainers {
			if !yield(fmt.Sprintf("%s.initContainers[%d]", specPath, i), &spec.InitContainers[i]) {
				return
			}
		}
		for i := range spec.Containers {
			if !yield(fmt.Sprintf("%s.containers[%d]", specPath, i), &spec.Containers[i]) {
				return
			}
		}
	}
}

// clearIfSet clears a field unless other is zero.
func clearIfSet[F any, O comparable](field *F, other O) {
	if other != *new(O) {
		*field = *new(F)
	}
}

// with returns m merged with extra. It modifies neither map.
func with[M ~map[K]V, K comparable, V any](m, extra M) M {
	if len(extra) == 0 {
		return m
	}
	all := make(M, len(m)+len(extra))
	maps.Copy(all, m)
	maps.Copy(all, extra)
	return all
}

// without returns m without the keys of other. It modifies neither map.
func without[M ~map[K]V, K comparable, V any](m, other M) (rest M) {
	if len(other) == 0 {
		return m
	}
	for key, value := range m {
		if _, found := other[key]; !found {
			put(&rest, key, value)
		}
	}
	return rest
}

// withoutTolerations returns the tolerations of list that are not in other. It modifies neither slice.
func withoutTolerations(list, other []corev1.Toleration) (rest []corev1.Toleration) {
	if len(other) == 0 {
		return list
	}
	for _, t := range list {
		if !slices.ContainsFunc(other, func(o corev1.Toleration) bool { return apiequality.Semantic.DeepEqual(t, o) }) {
			rest = append(rest, t)
		}
	}
	return rest
}
