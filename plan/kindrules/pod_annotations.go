package kindrules

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

// AnnotationsNeedNewPod reports whether a standalone Pod is restarted, or gets other Docker options.
func AnnotationsNeedNewPod(before, after object.Object) bool {
	if _, isPod := before.(*corev1.Pod); !isPod {
		return false
	}
	old, next := before.GetAnnotations(), after.GetAnnotations()
	isRestarted := old[object.RestartedAtAnnotation] != next[object.RestartedAtAnnotation]
	return isRestarted || !dockeropts.SameDockerOptions(old, next)
}
