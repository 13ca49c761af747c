package admission

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	resourcehelper "k8s.io/component-helpers/resource"
	"k8s.io/kubectl/pkg/util/qos"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
)

// IsResizable reports whether a live Pod can change to after without being replaced, if its node has room.
func IsResizable(before, after *corev1.Pod) bool {
	return apiequality.Semantic.DeepEqual(before.Spec, podspec.WithSizesOf(after, before).Spec) &&
		qos.ComputePodQOS(before) == qos.ComputePodQOS(after) &&
		requestsWithinLimits(after) && agentSupportsResize(before) && restartsAfterResize(before, after)
}

// requestsWithinLimits reports whether no request exceeds its limit. A request can exceed its limit if the limit is a
// LimitRange default that has changed since the Pod was created.
func requestsWithinLimits(pod *corev1.Pod) bool {
	for c := range podspec.Containers(&pod.Spec) {
		for name, limit := range c.Resources.Limits {
			if limit.Cmp(c.Resources.Requests[name]) < 0 {
				return false
			}
		}
	}
	return true
}

// agentSupportsResize reports whether the Pod is running on a node that can resize it. As in Kubernetes, an agent shows
// this by reporting the resources of containers. Older agents do not report resources, and no agent reports them for
// gVisor or Kata.
func agentSupportsResize(pod *corev1.Pod) bool {
	statuses := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
	return !podstatus.PodFinished(pod) &&
		slices.ContainsFunc(statuses, func(s corev1.ContainerStatus) bool { return s.Resources != nil })
}

// restartsAfterResize reports whether every container that the resize stops, because of its resizePolicy, would start
// again. With any restart policy but Always, a container that exits cleanly stays down.
func restartsAfterResize(before, after *corev1.Pod) bool {
	if after.Spec.RestartPolicy == corev1.RestartPolicyAlways {
		return true
	}
	for i := range after.Spec.Containers {
		if podspec.ResizeRestarts(&after.Spec.Containers[i], before.Spec.Containers[i].Resources) {
			return false
		}
	}
	return true
}

// ResizeFits reports whether a node has room for one of its Pods to change from before to after. pods are all Pods of
// the node.
func ResizeFits(node *corev1.Node, before, after *corev1.Pod, pods []*corev1.Pod) bool {
	for _, name := range podspec.ResizableResources() {
		total := milliRequest(after, name)
		if total <= milliRequest(before, name) {
			continue
		}
		for _, pod := range pods {
			if pod.UID != before.UID && !podstatus.PodFinished(pod) {
				total += milliRequest(pod, name)
			}
		}
		if allocatable := node.Status.Allocatable[name]; total > allocatable.MilliValue() {
			return false
		}
	}
	return true
}

// milliRequest returns the Pod's effective request for a resource, in thousandths.
func milliRequest(pod *corev1.Pod, name corev1.ResourceName) int64 {
	amount := resourcehelper.PodRequests(pod, resourcehelper.PodResourcesOptions{})[name]
	return amount.MilliValue()
}
