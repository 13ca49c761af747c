package deployment

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// missingImages describes the images of the new template that are missing on nodes with running old Pods, or a volume
// that must first be copied to another node. It returns "" if nothing is missing.
func (r *deploymentSync) missingImages() string {
	var healthy []*corev1.Pod
	others := map[string]bool{} // the nodes of those that may recover
	for _, rs := range r.oldReplicaSets() {
		for pod := range state.ListBy(r.tx, tables.PodsByOwner, string(rs.UID)) {
			if podcontrol.Healthy(pod) {
				healthy = append(healthy, pod)
			} else if podcontrol.AwaitsImages(r.tx, pod) {
				others[pod.Spec.NodeName] = true
			}
		}
	}
	images := tables.NextImages(r.tx, r.d)
	return cmp.Or(podcontrol.AwaitedBySuccessors(r.tx, healthy, images), podcontrol.MissingImages(r.tx, others, images))
}

// missingImagesOfOrphans is like missingImages for the Pods that nodes report after a rebuild.
func (r *deploymentSync) missingImagesOfOrphans() string {
	nodes := map[string]bool{}
	for pod := range state.ListBy(r.tx, tables.OrphanPods, r.d.Namespace) {
		if createdBy(r.d, pod) && podcontrol.Healthy(pod) {
			nodes[pod.Spec.NodeName] = true
		}
	}
	return podcontrol.MissingImages(r.tx, nodes, tables.NextImages(r.tx, r.d))
}
