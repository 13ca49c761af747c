package podspec

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
)

// NamedPort returns the number of a named port. It looks only at containers that run as long as the Pod.
func NamedPort(spec *corev1.PodSpec, name string, protocol corev1.Protocol) (int32, bool) {
	for i, c := range slices.Concat(spec.Containers, spec.InitContainers) {
		keepsRunning := i < len(spec.Containers) || podstatus.IsSidecar(&c)
		for _, port := range c.Ports {
			if keepsRunning && port.Name == name && cmp.Or(port.Protocol, corev1.ProtocolTCP) == protocol {
				return port.ContainerPort, true
			}
		}
	}
	return 0, false
}

// TargetPort returns the port of a Pod that a Service's port sends to. It reports false if the Pod lacks that name.
func TargetPort(spec *corev1.PodSpec, p *corev1.ServicePort) (int32, bool) {
	if p.TargetPort.StrVal == "" {
		return cmp.Or(p.TargetPort.IntVal, p.Port), true
	}
	return NamedPort(spec, p.TargetPort.StrVal, cmp.Or(p.Protocol, corev1.ProtocolTCP))
}
