package prepull

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/builds"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// withBuiltImages adds the built images that a node must keep or receive. It drops those that no node can supply yet.
func withBuiltImages(r state.Reader, node *corev1.Node, images []string) []string {
	for b := range state.ListBy(r, tables.BuildsByWantedNode, node.Name) {
		images = append(images, b.Spec.Image)
	}
	return slices.DeleteFunc(images, func(image string) bool {
		if !object.IsBuiltImage(image) {
			return false
		}
		b := builds.For(r, image, node)
		return b == nil || !builds.IsUsable(b)
	})
}

// changesDelivery reports whether an update of a Build matters to withBuiltImages.
func changesDelivery(old, updated *object.Build) bool {
	return builds.IsUsable(old) != builds.IsUsable(updated) || !slices.Equal(old.Spec.Keepers, updated.Spec.Keepers) ||
		!slices.Equal(old.Spec.Receivers, updated.Spec.Receivers)
}

// nodesForBuild adds the nodes that may be waiting for a built image.
func nodesForBuild(r state.Reader, b *object.Build, add func(state.Key)) {
	if !builds.IsUsable(b) {
		return
	}
	for _, node := range slices.Concat(b.Spec.Keepers, b.Spec.Receivers) {
		add(state.Key{Name: node})
	}
	for pod := range state.List[*corev1.Pod](r, b.Namespace) {
		if key := (state.Key{Name: pod.Spec.NodeName}); mayNeedPull(r, key, []string{b.Spec.Image}) {
			add(key)
		}
		nodesForSuccessor(r, pod, add)
	}
	for task := range state.List[*object.VolumeTask](r, b.Namespace) {
		if key, ok := destinationOf(task); ok {
			add(key)
		}
	}
}
