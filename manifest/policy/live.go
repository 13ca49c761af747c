package policy

import (
	"context"
	"slices"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/state"
)

// This file checks single objects against the policies of the active commit.

const debugSubresource = "ephemeralcontainers"

// CheckObject checks one valid object against the Minimum, and against the policies in view if that is not nil.
func (c Checker) CheckObject(ctx context.Context, view state.Reader, declared *decode.Declaration) ([]Problem, error) {
	d := decode.Located{Declaration: declared}
	r := c.newRun(c.Recorded.mark(liveInputs(view, d.ID.Namespace)))
	defer r.process.Close()
	r.add(d, r.security(d)...)
	r.add(d, r.Minimum.unlistedHosts(d)...)
	r.applyPolicies(ctx, []decode.Located{d})
	return r.found, r.err
}

// CheckDebug checks a new debug container. As in Kubernetes, the whole Pod must pass its Pod Security Standards, and
// admission policies see an UPDATE of pods/ephemeralcontainers.
func (c Checker) CheckDebug(
	ctx context.Context, view state.Reader, pod *corev1.Pod, added corev1.EphemeralContainer,
	user authenticationv1.UserInfo,
) ([]Problem, error) {
	old, changed := *pod, *pod
	old.Spec.EphemeralContainers = nil // earlier ones cannot be removed, so they must not block this one
	changed.Spec.EphemeralContainers = []corev1.EphemeralContainer{added}
	d := stored(&changed)
	r := c.newRun(c.Recorded.mark(liveInputs(view, pod.Namespace)))
	defer r.process.Close()
	r.add(d, r.podSecurity(d)...)
	s := subject{Object: &changed, kind: d.Kind}
	s.subresource, s.old = debugSubresource, &old
	s.user = &user
	r.add(d, r.evaluate(ctx, []subject{s}, r.bindings())...)
	return r.found, r.err
}

// liveInputs returns the stored policies, and the objects that their results for a namespace depend on.
func liveInputs(view state.Reader, namespace string) (all []decode.Located) {
	if view == nil {
		return nil
	}
	kinds := map[schema.GroupKind]bool{}
	add := func(kind object.Kind, namespace string) {
		if kinds[kind.GroupKind()] {
			return
		}
		kinds[kind.GroupKind()] = true
		for obj := range state.ListKind(view, kind, namespace) {
			all = append(all, stored(obj))
		}
	}
	known := slices.Concat(object.Kinds(), state.CustomKinds(view))
	for p := range state.List[*admissionv1.ValidatingAdmissionPolicy](view, "") {
		for _, kind := range known {
			if p.Spec.ParamKind != nil && kind.Declarable && kind.GroupKind() == paramKindOf(p.Spec.ParamKind) {
				add(kind, "")
			}
		}
	}
	add(object.KindFor[*admissionv1.ValidatingAdmissionPolicy](), "")
	add(object.KindFor[*admissionv1.ValidatingAdmissionPolicyBinding](), "")
	add(object.KindFor[*corev1.Namespace](), "")
	add(object.KindFor[*schedulingv1.PriorityClass](), "")
	add(object.KindFor[*nodev1.RuntimeClass](), "")
	if namespace != "" {
		add(object.KindFor[*corev1.ServiceAccount](), namespace)
		add(object.KindFor[*corev1.LimitRange](), namespace)
	}
	return all
}

// stored returns a stored object in the form of a declared one.
func stored(obj object.Object) decode.Located {
	kind := object.KindOf(obj)
	return decode.Located{Declaration: &decode.Declaration{
		Object:   obj,
		Kind:     kind,
		Declared: mustJSON(obj),
		ID:       decode.Identity{Kind: kind.Kind, Namespace: obj.GetNamespace(), Name: obj.GetName()},
	}}
}
