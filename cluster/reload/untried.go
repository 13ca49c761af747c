package reload

import (
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"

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
	keepsPods := false
	switch current := current.(type) {
	case *appsv1.ReplicaSet, *corev1.ReplicationController:
		keepsPods = before.Annotations[object.RestartedAtAnnotation] == after.Annotations[object.RestartedAtAnnotation]
	case *appsv1.Deployment:
		keepsPods = current.Spec.Paused
	case *appsv1.DaemonSet:
		keepsPods = current.Spec.UpdateStrategy.Type == appsv1.OnDeleteDaemonSetStrategyType
	case *appsv1.StatefulSet:
		keepsPods = object.Partition(current) == w.Rollout(current).Desired
	}
	if !keepsPods || apiequality.Semantic.DeepEqual(before.Spec, after.Spec) {
		return false
	}
	desired := w.Rollout(current).Desired
	return desired > 0 && desired <= w.Rollout(old).Desired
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
