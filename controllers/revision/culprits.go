package revision

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/verdict"
)

// culprits returns what has failed, and what that depends on. A commit that changes none of it would fail again.
func (c *collector) culprits(failed []verdict.Fact) (all []object.Subject) {
	add := func(refs ...health.Ref) {
		for _, ref := range refs {
			subject := object.Subject{Kind: ref.Kind, Namespace: ref.Namespace, Name: ref.Name}
			if len(all) < object.MaxBaseline && !slices.Contains(all, subject) {
				all = append(all, subject)
			}
		}
	}
	for _, f := range failed {
		if _, isBuild := f.Object.(*object.Build); isBuild {
			continue // another try stops no Pod, and a build often fails because of a host that it downloads from
		}
		subject := health.Ref(declaredSubject(f.Object))
		add(subject)
		add(c.health.Explain(health.Ref(cmp.Or(f.Subject, object.Subject(subject)))).Subjects...)
		add(c.health.WorkloadsOf(subject)...)
	}
	for _, subject := range slices.Clone(all) {
		if obj := objectOf(c, subject); obj != nil {
			add(c.needsOf(obj)...)
		}
	}
	return all
}

// isOwnFault reports whether a failure lies in a build, or in a container that the commit has changed. No taint
// explains that.
func (c *collector) isOwnFault(f verdict.Fact) bool {
	if build, ok := f.Object.(*object.Build); ok {
		return build.Status.Phase == object.BuildFailed
	}
	subject := declaredSubject(f.Object)
	return c.Expectation(subject).Subject == subject && containerFailed(c, f)
}

// needsOf returns the ConfigMaps, Secrets and other workloads that the Pods of an object use.
func (c *collector) needsOf(obj object.Object) (refs []health.Ref) {
	spec, _ := object.PodSpec(obj)
	if spec == nil {
		return nil
	}
	for ref := range podspec.References(spec) {
		refs = append(refs, health.Ref{Kind: ref.Kind, Namespace: obj.GetNamespace(), Name: ref.Name})
	}
	for _, secret := range admission.PullSecrets(c, obj.GetNamespace(), spec) {
		refs = append(refs, health.Ref{Kind: "Secret", Namespace: obj.GetNamespace(), Name: secret.Name})
	}
	pod := &corev1.Pod{Spec: *spec}
	pod.Namespace, pod.Annotations = obj.GetNamespace(), object.KindOf(obj).PodAnnotations(obj)
	return append(refs, c.health.UsedWorkloads(pod)...)
}
