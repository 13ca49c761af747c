package sched

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/volumes"
)

// news is a set of kinds of changes after which a parked Pod may fit.
type news uint8

const (
	roomFreed     news = 1 << iota // or anything else that may matter to every Pod
	volumeChanged                  // matters to Pods with claims
	peerChanged                    // another Pod was bound or began to stop: matters to affinity and spreading
	budgetChanged                  // matters to Pods that a budget keeps from preempting
)

// awaited returns the changes after which it is worth trying d again.
func (d *demand) awaited() news {
	awaited := roomFreed
	if d.storage != nil {
		awaited |= volumeChanged
	}
	if d.peers.awaitsOthers() {
		awaited |= peerChanged
	}
	return awaited
}

// attempt is the version of a Pod that got no node.
type attempt struct {
	generation int64
	awaits     news // none for a Pod with scheduling gates, which must change itself
}

// tell records news, and asks for a pass if a parked Pod is waiting for them.
func (r *runner) tell(n news) {
	r.mu.Lock()
	r.news |= n
	matters := n&(r.awaited|roomFreed) != 0
	r.mu.Unlock()
	if matters {
		r.signal()
	}
}

// signal asks for a pass.
func (r *runner) signal() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// unpark forgets the parked Pods that may fit now, so that they are tried again.
func (r *runner) unpark() {
	r.mu.Lock()
	n := r.news
	r.news = 0
	r.mu.Unlock()
	maps.DeleteFunc(r.parked, func(_ types.UID, a attempt) bool { return a.awaits&n != 0 })
}

// await records what the parked Pods are waiting for. If that has happened during the pass, it asks for another one.
func (r *runner) await() {
	var awaited news
	for _, a := range r.parked {
		awaited |= a.awaits
	}
	r.mu.Lock()
	r.awaited = awaited
	missed := r.news&awaited != 0
	r.mu.Unlock()
	if missed {
		r.signal()
	}
}

func (r *runner) podChanged(c state.Change[*corev1.Pod]) {
	if n := podNews(c.Old, c.New); n != 0 {
		r.tell(n)
	}
	switch {
	case c.New == nil:
		if c.Old.Spec.NodeName == "" { // It may be parked and must be forgotten.
			r.signal()
		}
	case !needsNode(c.New):
	case c.Old == nil || c.Old.Generation != c.New.Generation || !needsNode(c.Old):
		r.signal()
	}
}

// podNews returns what the change of a Pod means for parked Pods. Either version may be nil.
func podNews(before, after *corev1.Pod) news {
	switch {
	case usesNode(before) && !usesNode(after), losesReservation(before, after):
		return roomFreed
	case before != nil && volumes.Using(before) && (after == nil || !volumes.Using(after)):
		return volumeChanged // it had failed before its containers ended
	case after == nil || object.PodFinished(after):
		return 0
	case !usesNode(before) && usesNode(after):
		return peerChanged
	case before == nil:
		return 0
	case usesNode(before) && before.Generation != after.Generation, !maps.Equal(before.Labels, after.Labels):
		return roomFreed // It may have been resized, and labels decide which rules apply.
	case usesNode(after) && before.DeletionTimestamp == nil && after.DeletionTimestamp != nil:
		return peerChanged
	case before.Status.NominatedNodeName != after.Status.NominatedNodeName:
		return peerChanged
	}
	return 0
}

// losesReservation reports whether room that was reserved for a Pod becomes available to others.
func losesReservation(before, after *corev1.Pod) bool {
	if before == nil || before.Status.NominatedNodeName == "" || !needsNode(before) {
		return false
	}
	node := before.Status.NominatedNodeName
	return after == nil || after.Spec.NodeName != node && (!needsNode(after) || after.Status.NominatedNodeName != node)
}

// usesNode reports whether the Pod, which may be nil, takes room on a node.
func usesNode(p *corev1.Pod) bool {
	return p != nil && p.Spec.NodeName != "" && !object.PodFinished(p)
}

func (r *runner) nodeChanged(c state.Change[*corev1.Node]) {
	if c.Old == nil || c.New == nil || nodeMatters(c.Old, c.New) {
		r.tell(roomFreed)
	}
}

// namespaceChanged follows the labels of namespaces, which affinity and anti-affinity can select.
func (r *runner) namespaceChanged(c state.Change[*corev1.Namespace]) {
	if c.Old != nil && c.New != nil && !maps.Equal(c.Old.Labels, c.New.Labels) {
		r.tell(roomFreed)
	}
}

// budgetChanged counts changes of the status too: it follows the health of the budget's Pods.
func (r *runner) budgetChanged(state.Change[*policyv1.PodDisruptionBudget]) { r.tell(budgetChanged) }

// storageChanged returns a function that tries Pods with claims again after a change of claims, volumes or classes.
func storageChanged[T object.Object](r *runner) func(state.Change[T]) {
	return func(c state.Change[T]) {
		if !c.StatusAlone() {
			r.tell(volumeChanged)
		}
	}
}

// nodeMatters reports whether a Pod may now fit on the node that did not before, or be rejected for another reason.
func nodeMatters(before, after *corev1.Node) bool {
	return object.NodeReady(before) != object.NodeReady(after) ||
		before.Spec.Unschedulable != after.Spec.Unschedulable ||
		!maps.Equal(before.Labels, after.Labels) ||
		!slices.EqualFunc(before.Spec.Taints, after.Spec.Taints, sameTaint) ||
		!apiequality.Semantic.DeepEqual(before.Status.Allocatable, after.Status.Allocatable)
}

// sameTaint compares all that scheduling depends on, which is not the time.
func sameTaint(a, b corev1.Taint) bool {
	return a.Key == b.Key && a.Value == b.Value && a.Effect == b.Effect
}
