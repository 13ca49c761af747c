package reload

import (
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
)

// Untried returns the workloads that keep their Pods although their template changes, or a ConfigMap or Secret that
// they use. Nobody knows yet whether a container can start with it. edited are the objects that may differ between the
// two readers. Only Workload and Config are set in the results.
func Untried(before, after state.Reader, edited []object.Subject) (all []object.UntriedConfig) {
	changes := map[object.Subject]Change{}
	var namespaces []string
	for _, subject := range edited {
		kind, _ := object.ByName(subject.Kind)
		if kind.Workload == nil && subject.Kind != "ConfigMap" && subject.Kind != "Secret" {
			continue
		}
		key := state.Key{Namespace: subject.Namespace, Name: subject.Name}
		old, existed := state.GetKind(before, kind, key)
		current, exists := state.GetKind(after, kind, key)
		switch {
		case exists && !existed && kind.Workload != nil && adoptsOtherPods(after, current):
			all = append(all, object.UntriedConfig{Workload: subject, Config: subject})
		case !existed || !exists:
		case kind.Workload == nil:
			changes[subject] = ChangeOf(old, current)
			namespaces = append(namespaces, subject.Namespace)
		case hasUntriedTemplate(old, current):
			all = append(all, object.UntriedConfig{Workload: subject, Config: subject})
		}
	}
	id := func(s object.Subject) string { return s.Namespace + "/" + s.Name + "/" + s.Kind } // edited is not sorted
	slices.SortFunc(all, func(a, b object.UntriedConfig) int { return strings.Compare(id(a.Workload), id(b.Workload)) })
	slices.Sort(namespaces)
	for _, namespace := range slices.Compact(namespaces) {
		for _, name := range object.RollingKinds() {
			kind, _ := object.ByName(name)
			for workload := range state.ListKind(after, kind, namespace) {
				all = append(all, untriedOf(before, workload, changes)...)
			}
		}
	}
	return all
}

// hasUntriedTemplate reports whether the Pod spec of a workload changes, and no Pod is created with it.
func hasUntriedTemplate(old, current object.Object) bool {
	w := object.KindOf(current).Workload
	before, after := w.Template(old), w.Template(current)
	if !keepsPods(current, before.Annotations) || apiequality.Semantic.DeepEqual(before.Spec, after.Spec) {
		return false
	}
	desired := w.Rollout(current).Desired
	return desired > 0 && desired <= w.Rollout(old).Desired
}

// adoptsOtherPods reports whether a new workload finds all its Pods, as in a rebuild, and none runs its template. It
// compares only images and commands, because a Pod's other fields also have defaults and hidden values.
func adoptsOtherPods(r state.Reader, workload object.Object) bool {
	w := object.KindOf(workload).Workload
	template := w.Template(workload)
	if !keepsPods(workload, template.Annotations) {
		return false
	}
	selector, err := metav1.LabelSelectorAsSelector(w.Selector(workload))
	if err != nil {
		return false
	}
	runsSame := func(a, b corev1.Container) bool {
		return a.Image == b.Image && slices.Equal(a.Command, b.Command) && slices.Equal(a.Args, b.Args)
	}
	var adopted int32
	for pod := range state.List[*corev1.Pod](r, workload.GetNamespace()) {
		if !selector.Matches(labels.Set(pod.Labels)) || !keepsPods(workload, pod.Annotations) {
			continue
		}
		if slices.EqualFunc(pod.Spec.Containers, template.Spec.Containers, runsSame) {
			return false
		}
		adopted++
	}
	desired := w.Rollout(workload).Desired
	return desired > 0 && adopted >= desired
}

// keepsPods reports whether a workload keeps the Pods of an earlier template, which has the given annotations.
func keepsPods(workload object.Object, earlier map[string]string) bool {
	w := object.KindOf(workload).Workload
	switch workload := workload.(type) {
	case *appsv1.ReplicaSet, *corev1.ReplicationController:
		return earlier[object.RestartedAtAnnotation] == w.Template(workload).Annotations[object.RestartedAtAnnotation]
	case *appsv1.Deployment:
		return workload.Spec.Paused
	case *appsv1.DaemonSet:
		return workload.Spec.UpdateStrategy.Type == appsv1.OnDeleteDaemonSetStrategyType
	case *appsv1.StatefulSet:
		return object.Partition(workload) == w.Rollout(workload).Desired
	}
	return false
}

func untriedOf(before state.Reader, workload object.Object, changes map[object.Subject]Change) []object.UntriedConfig {
	kind := object.KindOf(workload)
	template := kind.Workload.Template(workload)
	var found []object.UntriedConfig
	var configs []object.Subject
	for ref := range podspec.References(&template.Spec) {
		config := object.Subject{Kind: ref.Kind, Namespace: workload.GetNamespace(), Name: ref.Name}
		if !ref.KeysOnly && changes[config].differs(ref.Key) && !slices.Contains(configs, config) {
			configs = append(configs, config)
			found = append(found, object.UntriedConfig{Workload: object.SubjectOf(workload), Config: config})
		}
	}
	old, existed := state.GetKind(before, kind, state.KeyOf(workload))
	if len(found) == 0 || !existed || kind.Workload.Rollout(workload).Desired == 0 {
		return nil
	}
	if !apiequality.Semantic.DeepEqual(kind.Workload.Template(old), template) {
		return nil // it gets new Pods
	}
	return found
}
