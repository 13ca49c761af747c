package compose

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// addExposedPort adds the condition for podspec.ExposedPort, if the Pod has such a port.
func addExposedPort(p *hook.PodState, s *hook.Status) {
	if p.Pod.Labels[object.ComposeProjectLabel] == "" || len(p.Instances) == 0 {
		return
	}
	first, last := runtime.FirstContainer(p.Pod), p.Instances[0]
	if last.Name != first.Name {
		return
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
		return
	}
	number := podspec.ExposedPortRecord.Encode(uint64(slices.Min(ports)))
	c := corev1.PodCondition{Type: podspec.ExposedPortCondition, Status: corev1.ConditionTrue, Message: number}
	s.AddCondition(p, c)
}

// addVolumePaths adds the condition that says where a Pod's volumes are on this node. The paths outlast the containers.
func addVolumePaths(p *hook.PodState, s *hook.Status) {
	paths := map[string]string{}
	maps.Copy(paths, dockeropts.VolumePaths(&corev1.Pod{Status: *p.LastStatus}))
	for _, last := range p.Instances {
		maps.Copy(paths, last.DataPaths)
	}
	if len(paths) > 0 {
		s.AddRecord(dockeropts.VolumePathsCondition, dockeropts.VolumePathsRecord.Encode(paths))
	}
}
