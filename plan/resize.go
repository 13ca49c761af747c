package plan

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/plan/kindrules"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// preferInPlaceUpdate turns the replacement of a Pod into an update, if the Pod can get its new spec in place.
func (c *planner) preferInPlaceUpdate(change *Change) {
	before, isPod := change.Before.(*corev1.Pod)
	if !isPod || change.Action != Replace || kindrules.AnnotationsNeedNewPod(before, change.After) {
		return
	}
	after := change.After.(*corev1.Pod)
	if c.canUpdateInPlace(before, after) {
		change.Action = Update
		return
	}
	if !admission.IsResizable(c.withMutableFields(before, after), after) || !c.nodeFitsResize(before, after) {
		return
	}
	change.Action = Update
	if c.resized == nil {
		c.resized = map[state.Key]*corev1.Pod{}
	}
	c.resized[change.Key] = after
}

// nodeFitsResize reports whether the Pod's node can hold the new requests, in addition to the resizes planned so far.
// If the requests do not fit, the Pod is replaced, so that the scheduler may find another node.
func (c *planner) nodeFitsResize(before, after *corev1.Pod) bool {
	node, ok := state.Get[*corev1.Node](c.reader, state.Key{Name: before.Spec.NodeName})
	if !ok {
		return false
	}
	var pods []*corev1.Pod
	for pod := range state.ListBy(c.reader, tables.PodsByNode, node.Name) {
		pods = append(pods, cmp.Or(c.resized[state.KeyOf(pod)], pod))
	}
	return admission.ResizeFits(node, before, after, pods)
}

// isResize reports whether the change resizes a Pod in place.
func (c *Change) isResize() bool {
	if !c.isInPlaceUpdate() {
		return false
	}
	before := c.Before.(*corev1.Pod)
	return !apiequality.Semantic.DeepEqual(before.Spec, podspec.WithSizesOf(before, c.After.(*corev1.Pod)).Spec)
}
