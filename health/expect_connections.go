package health

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/uses"
	"github.com/mainstay-cluster/mainstay/state"
)

// maxSearchedNames limits the names that mayName searches for. With more, it is faster to parse all settings.
const maxSearchedNames = 16

// addConnections adds the workloads whose way to a Service the commit may have cut. They can be in any namespace.
func (x *expecter) addConnections() {
	var services []string
	for subject := range x.causes {
		if subject.Kind == kindService {
			services = append(services, subject.Name)
		}
	}
	for _, kind := range object.Workloads() {
		for obj := range state.ListKind(x.before.view, kind, "") {
			if ownerUID(obj) != "" {
				continue
			}
			workload := Ref{Kind: kind.Kind, Namespace: obj.GetNamespace(), Name: obj.GetName()}
			template := kind.Workload.Template(obj)
			isAffected := len(x.causes[workload]) > 0 || len(x.editedPolicies(workload.Namespace)) > 0
			if isAffected || mayName(template, services) {
				x.addConnectionsOf(workload, template)
			}
		}
	}
}

// mayName reports whether a setting of a template may contain one of the names.
func mayName(template *corev1.PodTemplateSpec, names []string) bool {
	if len(names) == 0 {
		return false
	}
	for _, value := range uses.OfPod(template.Annotations, &template.Spec) {
		isInValue := func(name string) bool { return strings.Contains(value, name) }
		if len(names) > maxSearchedNames || slices.ContainsFunc(names, isInValue) {
			return true
		}
	}
	return false
}

func (x *expecter) addConnectionsOf(workload Ref, template *corev1.PodTemplateSpec) {
	pod := &corev1.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
	pod.Namespace = workload.Namespace
	used := slices.SortedFunc(maps.Keys(portsUsedBy(x.before.view, pod)), Ref.Compare)
	causes := slices.Concat(x.editedPolicies(workload.Namespace), x.causes[workload])
	for _, service := range used {
		causes = append(causes, x.causes[service]...)
	}
	subject := connectionsOf(workload)
	e := x.inherited[subject]
	if len(causes) == 0 || len(used) == 0 && len(e.Uses) == 0 {
		return
	}
	for svc, v := range connectionsFrom(x.before.inputs, workload) {
		if v.Reason == "" {
			e.Uses = lists.AppendNew(e.Uses, state.KeyOf(svc).String())
		}
	}
	if len(e.Uses) > 0 {
		x.add(subject, e, causes)
	}
}
