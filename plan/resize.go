package plan

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	resourcehelper "k8s.io/component-helpers/resource"
	"k8s.io/kubectl/pkg/util/qos"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// resizeInstead turns the replacement of a Pod into an update, if the Pod can get its new spec in place.
func (c *computation) resizeInstead(change *Change) {
	before, isPod := change.Before.(*corev1.Pod)
	if !isPod || change.Action != Replace {
		return
	}
	after := change.After.(*corev1.Pod)
	if !resizable(before, after) || !c.hasRoom(before, after) {
		return
	}
	change.Action = Update
	if c.resized == nil {
		c.resized = map[state.Key]*corev1.Pod{}
	}
	c.resized[change.Key] = after
}

// resizable reports whether a live Pod can change to after without being replaced, if its node has room.
func resizable(before, after *corev1.Pod) bool {
	return apiequality.Semantic.DeepEqual(before.Spec, object.WithSizesOf(after, before).Spec) &&
		qos.ComputePodQOS(before) == qos.ComputePodQOS(after) &&
		withinLimits(after) && agentResizes(before) && restartsIfNeeded(before, after)
}

// withinLimits reports whether no request exceeds its limit. One can, if the limit is the default of a LimitRange that
// has changed since the Pod was created.
func withinLimits(pod *corev1.Pod) bool {
	for c := range object.Containers(&pod.Spec) {
		for name, limit := range c.Resources.Limits {
			if limit.Cmp(c.Resources.Requests[name]) < 0 {
				return false
			}
		}
	}
	return true
}

// agentResizes reports whether the Pod is running on a node that can resize it. As in Kubernetes, an agent shows this
// by reporting the resources of containers. Older agents do not, and no agent does for gVisor or Kata.
func agentResizes(pod *corev1.Pod) bool {
	statuses := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
	return !object.PodFinished(pod) &&
		slices.ContainsFunc(statuses, func(s corev1.ContainerStatus) bool { return s.Resources != nil })
}

// restartsIfNeeded reports whether every container that its resizePolicy stops would also start again. With any policy
// but Always, a container that exits cleanly stays down.
func restartsIfNeeded(before, after *corev1.Pod) bool {
	if after.Spec.RestartPolicy == corev1.RestartPolicyAlways {
		return true
	}
	for i := range after.Spec.Containers {
		if object.ResizeRestarts(&after.Spec.Containers[i], before.Spec.Containers[i].Resources) {
			return false
		}
	}
	return true
}

// hasRoom reports whether the Pod's node can hold the new requests, in addition to the resizes planned so far. If it
// cannot, the Pod is replaced, so that the scheduler may find another node.
func (c *computation) hasRoom(before, after *corev1.Pod) bool {
	node, ok := state.Get[*corev1.Node](c.r, state.Key{Name: before.Spec.NodeName})
	if !ok {
		return false
	}
	var others []*corev1.Pod
	for pod := range state.ListBy(c.r, tables.PodsByNode, node.Name) {
		if pod.UID != before.UID && !object.PodFinished(pod) {
			others = append(others, cmp.Or(c.resized[state.KeyOf(pod)], pod))
		}
	}
	for _, name := range object.Resizable() {
		wanted := requested(after, name)
		if wanted <= requested(before, name) {
			continue
		}
		for _, pod := range others {
			wanted += requested(pod, name)
		}
		if most := node.Status.Allocatable[name]; wanted > most.MilliValue() {
			return false
		}
	}
	return true
}

// requested returns the Pod's effective request for a resource, in thousandths.
func requested(pod *corev1.Pod, name corev1.ResourceName) int64 {
	amount := resourcehelper.PodRequests(pod, resourcehelper.PodResourcesOptions{})[name]
	return amount.MilliValue()
}

// resized reports whether the change resizes a Pod in place.
func (c *Change) resized() bool { return c.Action == Update && podSpecChanged(c.Before, c.After) }

// offerResources updates the capacity of a Node whose extended resources change in Git.
func (c *Change) offerResources(tx *state.Txn) {
	if after, ok := c.After.(*corev1.Node); ok {
		before := c.Before.(*corev1.Node)
		node := *after
		node.Status = before.Status
		node.Status = object.WithOfferedResources(&node, object.OfferedResources(before))
		tx.SetStatus(&node)
	}
}
