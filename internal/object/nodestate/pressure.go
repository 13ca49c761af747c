// Package nodestate says whether a Node is under pressure, is being drained, or has booted.
package nodestate

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// DiskFilling is a condition of a Node. It warns long before DiskPressure, and has no effect on Pods.
const DiskFilling corev1.NodeConditionType = "DiskFilling"

// ReasonShortageEnded is the reason of a pressure condition that is only waiting for its transition period to pass.
const ReasonShortageEnded = "ShortageEnded"

// PressureTaints maps the key of each taint for node pressure to the condition that causes it. It must not be changed.
var PressureTaints = map[string]corev1.NodeConditionType{
	corev1.TaintNodeMemoryPressure: corev1.NodeMemoryPressure,
	corev1.TaintNodeDiskPressure:   corev1.NodeDiskPressure,
	corev1.TaintNodePIDPressure:    corev1.NodePIDPressure,
}

// IsPressureTaint reports whether a taint says that its node is low on a resource.
func IsPressureTaint(taint corev1.Taint) bool { return PressureTaints[taint.Key] != "" }

// HasPressureTaint reports whether a node is tainted as being low on a resource.
func HasPressureTaint(node *corev1.Node) bool {
	return slices.ContainsFunc(node.Spec.Taints, IsPressureTaint)
}
