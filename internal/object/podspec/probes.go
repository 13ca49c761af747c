package podspec

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// LacksProbe reports whether a Pod has a container that is ready as soon as it starts.
func LacksProbe(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Spec.Containers, func(c corev1.Container) bool {
		return c.ReadinessProbe == nil && c.StartupProbe == nil
	})
}
