package daemonset

import (
	"cmp"
	"maps"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/admit"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// awaitNode is how long a node still counts as desired after it has stopped being Ready. A node that has just joined
// or whose engine is restarting takes less, so a commit does not converge before its Pod has run there.
const awaitNode = time.Minute

// criticalPriority is the priority from which an agent starts a Pod under any pressure.
const criticalPriority = 2_000_000_000

// slot holds a DaemonSet's Pods on one Ready node. It has two only during a surge.
type slot struct {
	node     *corev1.Node
	newest   *corev1.Pod // the Pod of the newest template, or nil; it may have failed
	outdated *corev1.Pod // the Pod of an earlier template, or nil
	stopping bool        // another Pod is terminating, and its containers may still run
}

// main returns the Pod that represents the node in the status, or nil. During a surge this is the outdated one.
func (s *slot) main() *corev1.Pod { return cmp.Or(s.outdated, s.newest) }

// survey sorts the nodes into r.open, r.closed, r.away and r.spared, and deletes the Pods that belong on none.
func (r *rollout) survey() {
	byNode := r.podsByNode()
	sample := &corev1.Pod{Spec: r.set.Spec.Template.Spec}
	sample.Namespace = r.set.Namespace
	admit.Pod(r.tx, sample) // A RuntimeClass adds a node selector and tolerations.
	r.critical = ptr.Deref(sample.Spec.Priority, 0) >= criticalPriority
	allowed := placementOf(&sample.Spec)
	r.open = make([]slot, 0, r.set.Status.DesiredNumberScheduled)
	for node := range state.List[*corev1.Node](r.tx, "") {
		pods := byNode[node.Name]
		delete(byNode, node.Name)
		r.surveyNode(node, allowed.on(node), pods)
	}
	for _, gone := range slices.Sorted(maps.Keys(byNode)) {
		r.stopAll(byNode[gone])
	}
}

// podsByNode returns the DaemonSet's Pods by the node that they run on or wait for.
func (r *rollout) podsByNode() map[string][]*corev1.Pod {
	byNode := make(map[string][]*corev1.Pod, r.set.Status.CurrentNumberScheduled)
	for pod := range state.ListBy(r.tx, tables.PodsByOwner, string(r.set.UID)) {
		node := cmp.Or(pod.Spec.NodeName, object.PinnedNode(pod))
		byNode[node] = append(byNode[node], pod)
	}
	return byNode
}

func (r *rollout) surveyNode(node *corev1.Node, may access, pods []*corev1.Pod) {
	switch {
	case !object.Joined(node) || !object.NodeReady(node):
		r.stopUnbound(pods) // Bound Pods stay as they are: the node could not replace them.
		if may == open && object.Joined(node) {
			r.await(node)
		}
	case may == open:
		if s := r.slotOf(node, pods); r.spares(&s) {
			r.spared = append(r.spared, node.Name)
		} else {
			r.open = append(r.open, s)
		}
	case may == closed:
		if s := r.slotOf(node, r.stopUnbound(pods)); s.main() != nil {
			r.closed = append(r.closed, s)
			r.misscheduled++
		}
	default:
		r.stopAll(pods)
	}
}

// spares reports whether a rolling update must leave a healthy Pod alone, because its node may refuse to start the
// successor. Memory pressure does not count: daemon Pods are admitted despite it.
func (r *rollout) spares(s *slot) bool {
	rolls := r.set.Spec.UpdateStrategy.Type != appsv1.OnDeleteDaemonSetStrategyType
	if !rolls || r.critical || s.newest != nil || s.outdated == nil || !podcontrol.Healthy(s.outdated) {
		return false
	}
	return object.NodeCondition(s.node, corev1.NodeDiskPressure).Status == corev1.ConditionTrue ||
		object.NodeCondition(s.node, corev1.NodePIDPressure).Status == corev1.ConditionTrue
}

// await records a node that would get a Pod if it were Ready.
func (r *rollout) await(node *corev1.Node) {
	r.away = append(r.away, node.Name)
	since := object.NodeCondition(node, corev1.NodeReady).LastTransitionTime
	// The node's clock may be ahead.
	if left := since.Add(awaitNode).Sub(r.now); left > 0 && left <= 2*awaitNode {
		r.awaited++
		r.requeueAfter(left)
	}
}

// slotOf keeps at most one Pod of the newest template and one of an earlier template, and deletes the others.
func (r *rollout) slotOf(node *corev1.Node, pods []*corev1.Pod) slot {
	s := slot{node: node}
	slices.SortStableFunc(pods, keptFirst)
	for _, pod := range pods {
		isNewest := podcontrol.RevisionOf(pod) == r.history.Newest
		switch {
		case pod.DeletionTimestamp != nil:
			s.stopping = s.stopping || !object.PodFinished(pod)
		case isNewest && s.newest == nil:
			s.newest = pod
		case !isNewest && s.outdated == nil && !object.PodFinished(pod):
			s.outdated = pod
		default:
			r.stopIn(&s, pod)
		}
	}
	return s
}

// keptFirst orders the Pods of one node so that the most useful comes first: ready, then running, then oldest.
func keptFirst(a, b *corev1.Pod) int {
	return cmp.Or(cmp.Compare(usefulness(b), usefulness(a)), a.CreationTimestamp.Compare(b.CreationTimestamp.Time))
}

func usefulness(pod *corev1.Pod) int {
	switch {
	case podcontrol.Healthy(pod):
		return 3
	case object.PodFinished(pod):
		return 0
	case pod.Spec.NodeName != "":
		return 2
	}
	return 1
}

// stopUnbound deletes the Pods that are still waiting for the scheduler, and returns the others.
func (r *rollout) stopUnbound(pods []*corev1.Pod) (bound []*corev1.Pod) {
	for _, pod := range pods {
		if pod.Spec.NodeName != "" {
			bound = append(bound, pod)
		} else if !r.full() {
			r.stop(pod)
		}
	}
	return bound
}

func (r *rollout) stopAll(pods []*corev1.Pod) {
	for _, pod := range pods {
		if pod.DeletionTimestamp == nil && !r.full() {
			r.stop(pod)
		}
	}
}
