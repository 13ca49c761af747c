package node

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

// exposedPortConditions returns the condition for podspec.ExposedPort, if the Pod has such a port.
func exposedPortConditions(pod *corev1.Pod, o *observedState) []corev1.PodCondition {
	if pod.Labels[object.ComposeProjectLabel] == "" {
		return nil
	}
	first := firstContainer(pod)
	last := o.latest(first.Name)
	if last == nil {
		return nil
	}
	var ports []int32
	if last.ExposedPort != 0 {
		ports = append(ports, last.ExposedPort)
	}
	for _, port := range first.Ports {
		if port.Protocol == corev1.ProtocolTCP {
			ports = append(ports, port.ContainerPort)
		}
	}
	if len(ports) == 0 {
		return nil
	}
	number := podspec.ExposedPortRecord.Encode(uint64(slices.Min(ports)))
	return []corev1.PodCondition{{Type: podspec.ExposedPortCondition, Status: corev1.ConditionTrue, Message: number}}
}

// firstContainer returns the container that starts first. In a Compose project, the others share its network.
func firstContainer(pod *corev1.Pod) *corev1.Container {
	if len(pod.Spec.InitContainers) > 0 {
		return &pod.Spec.InitContainers[0]
	}
	return &pod.Spec.Containers[0]
}
