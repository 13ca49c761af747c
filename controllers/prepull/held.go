package prepull

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// A held workload may have no Pod, and so no node. If only one node can run it, that node pulls its images, so that a
// chain of dependencies does not pull them one after the other.

// nodeForHeld adds the only node that can run a held workload.
func nodeForHeld(r state.Reader, workload object.Object, add func(state.Key)) {
	if object.KindOf(workload).Workload.Rollout(workload).Held {
		if node := onlyNode(r, workload); node != "" {
			add(state.Key{Name: node})
		}
	}
}

// heldImages returns the images of the held workloads that only this node can run.
func heldImages(r state.Reader, node *corev1.Node) []string {
	return slices.Concat(
		heldImagesOf[*appsv1.Deployment](r, node),
		heldImagesOf[*appsv1.StatefulSet](r, node),
		heldImagesOf[*batchv1.Job](r, node),
	)
}

func heldImagesOf[T object.Object](r state.Reader, node *corev1.Node) (images []string) {
	for workload := range state.ListBy(r, tables.HeldWorkloads[T](), "") {
		kind := object.KindOf(workload).Workload
		spec := &kind.Template(workload).Spec
		placement := podcontrol.PlacementOf(spec)
		// A node gets pull secrets only for its Pods.
		if len(spec.ImagePullSecrets) == 0 && kind.Rollout(workload).Desired > 0 &&
			placement.EligibilityOf(node) != podcontrol.NodeExcluded && onlyNode(r, workload) == node.Name {
			images = append(images, tables.NextImages(r, workload)...)
		}
	}
	return images
}

// onlyNode returns the node that a workload or its project selects, or "" if there are none or several.
func onlyNode(r state.Reader, workload object.Object) (name string) {
	template := object.KindOf(workload).Workload.Template(workload)
	namespace, ok := state.Get[*corev1.Namespace](r, state.Key{Name: workload.GetNamespace()})
	if ok && tables.ProjectName(template) != "" {
		if node := namespace.Annotations[dockeropts.ProjectNodeAnnotation]; node != "" {
			return node
		}
	}
	placement := podcontrol.PlacementOf(&template.Spec)
	for node := range state.List[*corev1.Node](r, "") {
		if placement.EligibilityOf(node) == podcontrol.NodeExcluded {
			continue
		}
		if name != "" {
			return ""
		}
		name = node.Name
	}
	return name
}
