package plan

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

// podOptionsChanged reports whether a Pod's Docker options change. They only apply to a new Pod.
func podOptionsChanged(before, after object.Object) bool {
	_, isPod := before.(*corev1.Pod)
	return isPod && !dockeropts.SameDockerOptions(before.GetAnnotations(), after.GetAnnotations())
}
