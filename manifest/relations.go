package manifest

import (
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// ScaleTarget returns the identity of the workload that d scales. ok is false if d is not a valid autoscaler.
func ScaleTarget(d decode.Located) (id decode.Identity, ok bool) {
	a, ok := d.Object.(*autoscalingv2.HorizontalPodAutoscaler)
	if !ok {
		return id, false
	}
	kind, ok := object.ScaleTarget(a)
	id = decode.Identity{Kind: kind.Kind, Namespace: d.ID.Namespace, Name: a.Spec.ScaleTargetRef.Name}
	return id, ok && id.Name != ""
}

// BindingOf returns the role and the subjects of a binding, or zero values for other kinds.
func BindingOf(obj object.Object) (rbacv1.RoleRef, []rbacv1.Subject) {
	switch b := obj.(type) {
	case *rbacv1.RoleBinding:
		return b.RoleRef, b.Subjects
	case *rbacv1.ClusterRoleBinding:
		return b.RoleRef, b.Subjects
	}
	return rbacv1.RoleRef{}, nil
}

// HasKey reports whether a ConfigMap or a Secret has the key that a reference names.
func HasKey(obj object.Object, ref decode.Reference) bool {
	key := ref.Key
	switch o := obj.(type) {
	case *corev1.ConfigMap:
		_, ok := o.Data[key]
		_, binary := o.BinaryData[key]
		return ok || binary && ref.Mounted
	case *corev1.Secret:
		_, ok := o.Data[key]
		return ok
	}
	return false
}

// CanPullImages reports whether a Secret of this type holds the credentials for registries.
func CanPullImages(t corev1.SecretType) bool {
	return t == corev1.SecretTypeDockerConfigJson || t == corev1.SecretTypeDockercfg
}
