package podspec

import (
	"cmp"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/record"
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
func TargetPort(pod *corev1.Pod, p *corev1.ServicePort) (int32, bool) {
	name := p.TargetPort.StrVal
	if name == "" {
		return cmp.Or(p.TargetPort.IntVal, p.Port), true
	}
	number, ok := NamedPort(&pod.Spec, name, cmp.Or(p.Protocol, corev1.ProtocolTCP))
	if !ok && name == ExposedPortName {
		return ExposedPort(pod)
	}
	return number, ok
}

const (
	// ExposedPortName is the name by which a Service sends to a Pod's ExposedPort.
	ExposedPortName = "lowest-exposed"
	// ExposedPortCondition has the ExposedPort as its message. Agents report it for the Pods of Compose projects.
	ExposedPortCondition corev1.PodConditionType = "mainstay.dev/ExposedPort"
)

// ExposedPortRecord is the message of ExposedPortCondition.
var ExposedPortRecord = &record.Condition[uint64]{Type: string(ExposedPortCondition), Format: record.Format[uint64]{
	Syntax: "PORT",
	Print:  func(port uint64) string { return strconv.FormatUint(port, 10) },
	Parse:  func(text string) (uint64, error) { return strconv.ParseUint(text, 10, 16) },
}}

// ExposedPort returns the lowest TCP port that a Pod's first container lists, or that its image exposes.
func ExposedPort(pod *corev1.Pod) (int32, bool) {
	number := ExposedPortRecord.OrZero(podstatus.PodCondition(pod, ExposedPortCondition).Message)
	return int32(number), number != 0
}
