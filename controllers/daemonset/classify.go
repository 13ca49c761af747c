package daemonset

import (
	"cmp"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// notReadyGracePeriod is how long a node still counts as desired after it has stopped being Ready. A node that has just
// joined, or whose Docker Engine is restarting, becomes Ready within this period, so a commit does not converge before
// the daemon Pod has run there.
const notReadyGracePeriod = time.Minute

// nodePods holds a DaemonSet's Pods on one Ready node. A node has two Pods only during a surge.
type nodePods struct {
	node        *corev1.Node
	newest      *corev1.Pod // the Pod of the newest template, or nil; it may have failed
	outdated    *corev1.Pod // the Pod of an older template, or nil
	terminating bool        // another Pod is terminating, and its containers may still be running
}

// primaryPod returns the Pod that represents the node in the status, or nil. During a surge this is the outdated Pod.
func (s *nodePods) primaryPod() *corev1.Pod { return cmp.Or(s.outdated, s.newest) }

// classifyNodes sorts the nodes into r.eligible, r.tainted and r.notReady, and deletes the Pods on nodes
// that must not run them.
func (r *daemonSetSync) classifyNodes() {
	byNode := r.podsByNode()
	sample := podcontrol.SamplePod(r.Tx, r.set)

	allowed := podcontrol.PlacementOf(&sample.Spec)
	r.eligible = make([]nodePods, 0, r.set.Status.DesiredNumberScheduled)
	for node := range state.List[*corev1.Node](r.Tx, "") {
		pods := byNode[node.Name]
		delete(byNode, node.Name)
		r.classifyNode(node, allowed.EligibilityOf(node), pods)
	}
	for _, deletedNode := range slices.Sorted(maps.Keys(byNode)) {
		r.deletePods(byNode[deletedNode])
	}
}

// podsByNode returns the DaemonSet's Pods grouped by the node that they are bound or pinned to.
func (r *daemonSetSync) podsByNode() map[string][]*corev1.Pod {
	byNode := make(map[string][]*corev1.Pod, r.set.Status.CurrentNumberScheduled)
	for pod := range state.ListBy(r.Tx, tables.PodsByOwner, string(r.set.UID)) {
		node := cmp.Or(pod.Spec.NodeName, podspec.PinnedNode(pod))
		byNode[node] = append(byNode[node], pod)
	}
	return byNode
}

func (r *daemonSetSync) classifyNode(node *corev1.Node, eligibility podcontrol.Eligibility, pods []*corev1.Pod) {
	switch {
	case !object.NodeJoined(node) || !object.NodeReady(node):
		r.deleteUnscheduled(pods) // Bound Pods stay as they are: the node could not replace them.
		if eligibility == podcontrol.NodeEligible && object.NodeJoined(node) {
			r.recordNotReady(node)
		}
	case eligibility == podcontrol.NodeEligible:
		r.eligible = append(r.eligible, r.dedupePods(node, pods))
	case eligibility == podcontrol.NodeTainted:
		if s := r.dedupePods(node, r.deleteUnscheduled(pods)); s.primaryPod() != nil {
			r.tainted = append(r.tainted, s)
			r.misscheduled++
		}
	default:
		r.deletePods(pods)
	}
}

// recordNotReady records a node that would get a Pod if it were Ready.
func (r *daemonSetSync) recordNotReady(node *corev1.Node) {
	r.notReady = append(r.notReady, node.Name)
	since := object.NodeCondition(node, corev1.NodeReady).LastTransitionTime
	// The node's clock may be ahead.
	if remaining := since.Add(notReadyGracePeriod).Sub(r.Now); remaining > 0 && remaining <= 2*notReadyGracePeriod {
		r.recentlyNotReady++
		r.RequeueAfter(remaining)
	}
}

// dedupePods keeps at most one Pod of the newest template and one Pod of an older template, and deletes the others.
func (r *daemonSetSync) dedupePods(node *corev1.Node, pods []*corev1.Pod) nodePods {
	s := nodePods{node: node}
	slices.SortStableFunc(pods, byRank)
	for _, pod := range pods {
		isNewest := object.PodRevisionHash(pod) == object.RevisionHash(r.history.Newest)
		switch {
		case pod.DeletionTimestamp != nil:
			s.terminating = s.terminating || !podstatus.PodFinished(pod)
		case isNewest && s.newest == nil:
			s.newest = pod
		case !isNewest && s.outdated == nil && !podstatus.PodFinished(pod):
			s.outdated = pod
		default:
			r.deleteNodePod(&s, pod)
		}
	}
	return s
}

// byRank orders the Pods of one node so that the most useful comes first: ready, then running, then oldest.
func byRank(a, b *corev1.Pod) int {
	return cmp.Or(cmp.Compare(podRank(b), podRank(a)), a.CreationTimestamp.Compare(b.CreationTimestamp.Time))
}

func podRank(pod *corev1.Pod) int {
	switch {
	case podcontrol.Healthy(pod):
		return 3
	case podstatus.PodFinished(pod):
		return 0
	case pod.Spec.NodeName != "":
		return 2
	}
	return 1
}

// deleteUnscheduled deletes the Pods that are still waiting for the scheduler, and returns the others.
func (r *daemonSetSync) deleteUnscheduled(pods []*corev1.Pod) (bound []*corev1.Pod) {
	for _, pod := range pods {
		if pod.Spec.NodeName != "" {
			bound = append(bound, pod)
		} else if !r.BurstReached() {
			r.DeletePod(pod)
		}
	}
	return bound
}

func (r *daemonSetSync) deletePods(pods []*corev1.Pod) {
	for _, pod := range pods {
		if pod.DeletionTimestamp == nil && !r.BurstReached() {
			r.DeletePod(pod)
		}
	}
}
