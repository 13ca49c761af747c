package podstatus

import (
	corev1 "k8s.io/api/core/v1"
)

// MoveRequested is True for a Pod that its node would like to be rid of, because it is low on a resource. The servers
// evict the Pod only if another node can take it.
const MoveRequested corev1.PodConditionType = "MoveRequested"

// ReasonNodeNotReady is the reason of the Ready condition of a Pod that was Ready until its node became unreachable.
const ReasonNodeNotReady = "NodeNotReady"

// MayBeServing reports whether a Pod was Ready when its agent last reported. If only the agent is down, it still works.
func MayBeServing(pod *corev1.Pod) bool {
	return PodCondition(pod, corev1.PodReady).Reason == ReasonNodeNotReady
}
