package volumes

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/lasting"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// WrittenClaims returns the claims that the Pods of a workload's template can write to. For a StatefulSet, that
// includes the claims of the Pods that it has now.
func WrittenClaims(r state.Reader, workload object.Object) (claims []state.Key) {
	templates := []*corev1.PodTemplateSpec{object.KindOf(workload).Workload.Template(workload)}
	if _, hasOwnClaims := workload.(*appsv1.StatefulSet); hasOwnClaims {
		for pod := range tables.PodsOf(r, workload) {
			templates = append(templates, &corev1.PodTemplateSpec{ObjectMeta: pod.ObjectMeta, Spec: pod.Spec})
		}
	}
	var names []string
	for _, template := range templates {
		names = append(names, lasting.Claims(template)...)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		claims = append(claims, state.Key{Namespace: workload.GetNamespace(), Name: name})
	}
	return claims
}
