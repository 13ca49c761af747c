package tables

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

var (
	// BuildsByImage finds the Builds of a built image: one for each architecture.
	BuildsByImage = state.NewIndex("image", func(b *object.Build) []string { return []string{b.Spec.Image} })
	// UnfinishedBuilds finds the running Builds by their node; "" finds those that are pending.
	UnfinishedBuilds = state.NewIndex("unfinished", func(b *object.Build) []string {
		switch b.Status.Phase {
		case object.BuildPending:
			return []string{""}
		case object.BuildRunning:
			return []string{b.Spec.Node}
		}
		return nil
	})
	// BuildsByWantedNode finds the Builds that have succeeded by their keepers and receivers.
	BuildsByWantedNode = state.NewIndex("wanted", func(b *object.Build) []string {
		if b.Status.Phase != object.BuildSucceeded {
			return nil
		}
		return slices.Concat(b.Spec.Keepers, b.Spec.Receivers)
	})
	// NodesByBuiltImage finds Nodes by each built image that they have, and by the namespaces of these images.
	NodesByBuiltImage = state.NewIndex("built-image", func(n *corev1.Node) (keys []string) {
		for image := range object.BuiltImagesOf(n) {
			if namespace, _, ok := object.ParseBuiltImage(image); ok {
				keys = append(keys, image, namespace)
			}
		}
		return keys
	})
)
