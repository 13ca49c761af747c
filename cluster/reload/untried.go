package reload

import (
	"slices"

	apiequality "k8s.io/apimachinery/pkg/api/equality"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
)

// Untried returns the workloads that keep their Pods although a ConfigMap or Secret that they use changes. Nobody knows
// yet whether a container can start with it. edited are the objects that may differ between the two readers. Only
// Workload and Config are set in the results.
func Untried(before, after state.Reader, edited []object.Subject) (all []object.UntriedConfig) {
	changes := map[object.Subject]Change{}
	var namespaces []string
	for _, config := range edited {
		if config.Kind != "ConfigMap" && config.Kind != "Secret" {
			continue
		}
		kind, _ := object.ByName(config.Kind)
		key := state.Key{Namespace: config.Namespace, Name: config.Name}
		old, existed := state.GetKind(before, kind, key)
		if current, exists := state.GetKind(after, kind, key); existed && exists {
			changes[config] = ChangeOf(old, current)
			namespaces = append(namespaces, config.Namespace)
		}
	}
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
