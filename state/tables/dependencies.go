package tables

import (
	"iter"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
)

// Dependencies are the ConfigMaps, Secrets and ServiceAccounts that the present and future Pods of one namespace refer
// to, and the Services that name its terminating Pods.
type Dependencies map[dependency]reference

type dependency struct{ kind, name string }

// reference says how a dependency is referred to.
type reference struct {
	required bool // a Pod cannot start without the dependency
	declared bool // a currently declared spec refers to the dependency
}

// DependenciesOf returns the dependencies of a namespace. It reads all of the namespace's Pods and workloads.
func DependenciesOf(r state.Reader, namespace string) Dependencies {
	deps := Dependencies{}
	for spec, declared := range podSpecs(r, namespace) {
		for d, required := range podDependencies(r, namespace, spec) {
			previous := deps[d]
			deps[d] = reference{required: previous.required || required, declared: previous.declared || declared}
		}
	}
	// A Secret that an ExternalSecret is about to replace stays until there is a new value.
	for e := range state.List[*esapi.ExternalSecret](r, namespace) {
		deps[dependency{"Secret", e.TargetName()}] = reference{required: true}
	}
	for c := range state.List[*certapi.ManagedCertificate](r, namespace) {
		deps[dependency{"Secret", c.Spec.SecretName}] = reference{required: true}
	}
	for _, name := range servicesOfUndeclaredPods(r, namespace) {
		deps[dependency{"Service", name}] = reference{required: true}
	}
	return deps
}

// servicesOfUndeclaredPods returns the headless Services through which terminating and one-off Pods find others.
func servicesOfUndeclaredPods(r state.Reader, namespace string) (names []string) {
	var pods []*corev1.Pod
	for pod := range state.List[*corev1.Pod](r, namespace) {
		if (pod.DeletionTimestamp != nil || object.IsOneOff(pod)) && !podstatus.PodFinished(pod) {
			pods = append(pods, pod)
		}
	}
	if len(pods) == 0 {
		return nil
	}
	for svc := range state.List[*corev1.Service](r, namespace) {
		selector := labels.SelectorFromValidatedSet(svc.Spec.Selector)
		isSelected := func(pod *corev1.Pod) bool { return selector.Matches(labels.Set(pod.Labels)) }
		namesAll := svc.Spec.ClusterIP == corev1.ClusterIPNone && svc.Spec.PublishNotReadyAddresses
		if namesAll && !selector.Empty() && slices.ContainsFunc(pods, isSelected) {
			names = append(names, svc.Name)
		}
	}
	return names
}

// Requires reports whether an object that was removed from the repository must be kept. An optional reference counts
// only if the reference was removed from the repository, too. Otherwise the Pods are meant to run without the object.
func (deps Dependencies) Requires(obj object.Object) bool {
	ref, used := deps[dependency{object.KindOf(obj).Kind, obj.GetName()}]
	return used && (ref.required || !ref.declared)
}

// podDependencies yields what a Pod with this spec refers to, and whether it is required.
func podDependencies(r state.Reader, namespace string, spec *corev1.PodSpec) iter.Seq2[dependency, bool] {
	return func(yield func(dependency, bool) bool) {
		for ref := range podspec.References(spec) {
			if !yield(dependency{ref.Kind, ref.Name}, !ref.Optional) {
				return
			}
		}
		key := state.Key{Namespace: namespace, Name: podspec.AccountOf(spec)}
		pullSecrets := spec.ImagePullSecrets
		if account, ok := state.Get[*corev1.ServiceAccount](r, key); ok && len(pullSecrets) == 0 {
			pullSecrets = account.ImagePullSecrets
		}
		for _, ref := range pullSecrets {
			if !yield(dependency{"Secret", ref.Name}, false) {
				return
			}
		}
		yield(dependency{"ServiceAccount", key.Name}, true)
	}
}

// podSpecs yields the specs of a namespace's unfinished Pods, and of the templates from which Pods may still be
// created. The second value reports whether the repository currently declares the spec.
func podSpecs(r state.Reader, namespace string) iter.Seq2[*corev1.PodSpec, bool] {
	return func(yield func(*corev1.PodSpec, bool) bool) {
		for pod := range state.List[*corev1.Pod](r, namespace) {
			_, replaced := object.ReplacementImages(pod)
			declared := len(pod.OwnerReferences) == 0 && !replaced && IsDeclared(r, pod)
			if !podstatus.PodFinished(pod) && !yield(&pod.Spec, declared) {
				return
			}
		}
		for _, kind := range object.Workloads() {
			for workload := range state.ListKind(r, kind, namespace) {
				if mayCreatePods(workload) && !yield(&kind.Workload.Template(workload).Spec, IsDeclared(r, workload)) {
					return
				}
				for _, template := range earlierTemplates(r, workload) {
					if !yield(&template.Spec, false) {
						return
					}
				}
			}
		}
	}
}

// mayCreatePods reports whether a workload may still create Pods, unlike an old ReplicaSet or a finished Job.
func mayCreatePods(workload object.Object) bool {
	switch w := workload.(type) {
	case *appsv1.ReplicaSet:
		return len(w.OwnerReferences) == 0 || object.KindOf(w).Workload.Rollout(w).Desired > 0
	case *batchv1.Job:
		return !object.JobFinished(w)
	}
	return true
}

// earlierTemplates returns the older templates from which a workload may still create Pods, even though no commit
// declares them.
func earlierTemplates(r state.Reader, workload object.Object) (templates []*corev1.PodTemplateSpec) {
	if d, ok := workload.(*appsv1.Deployment); ok && d.Spec.Paused {
		return pausedTemplates(r, d)
	}
	var last *appsv1.ControllerRevision // the newest revision; it stays in use while a Job blocks the next one
	var used []*appsv1.ControllerRevision
	for revision := range state.ListBy(r, RevisionsByOwner, string(workload.GetUID())) {
		if last == nil || revision.Revision > last.Revision {
			last = revision
		}
		if set, ok := workload.(*appsv1.StatefulSet); ok && revision.Name == partitionRevision(set) {
			used = append(used, revision)
		}
	}
	if last == nil {
		return nil
	}
	for _, revision := range append(used, last) {
		if template, err := object.RevisionTemplate(revision); err == nil { // an unreadable template creates no Pods
			templates = append(templates, template)
		}
	}
	return templates
}

// partitionRevision returns the revision of the Pods whose ordinal is below the partition. A commit may raise the
// partition during a rollout.
func partitionRevision(set *appsv1.StatefulSet) string {
	if set.Spec.UpdateStrategy.Type == appsv1.OnDeleteStatefulSetStrategyType {
		return ""
	}
	return set.Status.CurrentRevision
}

// pausedTemplates returns the template of a paused Deployment's newest ReplicaSet. That ReplicaSet gets the Pods if the
// Deployment is scaled up from zero.
func pausedTemplates(r state.Reader, d *appsv1.Deployment) []*corev1.PodTemplateSpec {
	var newest *appsv1.ReplicaSet
	for rs := range state.ListBy(r, ReplicaSetsByOwner, string(d.UID)) {
		if newest == nil || !rs.CreationTimestamp.Before(&newest.CreationTimestamp) {
			newest = rs
		}
	}
	if newest == nil {
		return nil
	}
	return []*corev1.PodTemplateSpec{&newest.Spec.Template}
}
