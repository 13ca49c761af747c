package volumes

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
)

// BoundClaim returns the claim that is bound to the volume of this name, or nil.
func BoundClaim(r state.Reader, name string) *corev1.PersistentVolumeClaim {
	volume, ok := state.Get[*corev1.PersistentVolume](r, state.Key{Name: name})
	if !ok || !isClaimed(r, volume) {
		return nil
	}
	return ClaimOf(r, volume)
}

// NodesOf returns the node that holds a claim's data. If any node can mount the volume, it returns the nodes whose Pods
// use the claim, sorted. An unbound claim has no nodes.
func NodesOf(r state.Reader, claim *corev1.PersistentVolumeClaim) (nodes []string) {
	volume := BoundVolume(r, claim)
	if volume == nil {
		return nil
	}
	if node := provision.VolumeNode(volume); node != "" {
		return []string{node}
	}
	for _, pod := range PodsUsing(r, state.KeyOf(claim)) {
		nodes = append(nodes, pod.Spec.NodeName)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}
