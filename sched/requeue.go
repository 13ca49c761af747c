package sched

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/state"
)

// clusterEvents is a set of event types after which an unschedulable Pod may fit.
type clusterEvents uint8

const (
	eventResourcesFreed clusterEvents = 1 << iota // resources were freed, or any other change that affects all Pods
	eventVolumeChanged                            // affects Pods with claims
	eventPodChanged                               // a Pod was bound or is terminating; affects affinity and spreading
	eventBudgetChanged                            // affects Pods that a budget keeps from preempting
)

// retryEvents returns the events after which the incoming Pod is retried.
func (in *incomingPod) retryEvents() clusterEvents {
	retryOn := eventResourcesFreed
	if in.volumes != nil {
		retryOn |= eventVolumeChanged
	}
	if in.interPod.dependsOnOtherPods() {
		retryOn |= eventPodChanged
	}
	return retryOn
}

// unschedulablePod records a Pod that got no node.
type unschedulablePod struct {
	generation int64
	retryOn    clusterEvents // empty for a gated Pod, which is retried only when it changes
}

// notify records events, and requests a pass if an unschedulable Pod is waiting for them.
func (s *scheduler) notify(events clusterEvents) {
	s.mu.Lock()
	s.events |= events
	relevant := events&(s.retryOn|eventResourcesFreed) != 0
	s.mu.Unlock()
	if relevant {
		s.requestPass()
	}
}

// requestPass wakes the scheduling loop. It never blocks.
func (s *scheduler) requestPass() {
	wakeup.Send(s.wake)
}

// requeueUnschedulable lets the next pass retry the Pods that may fit now.
func (s *scheduler) requeueUnschedulable() {
	s.mu.Lock()
	events := s.events
	s.events = 0
	s.mu.Unlock()
	maps.DeleteFunc(s.unschedulable, func(_ types.UID, entry unschedulablePod) bool {
		return entry.retryOn&events != 0
	})
}

// updateRetryEvents records the events that unschedulable Pods are waiting for. If such an event occurred during the
// pass, it requests another pass.
func (s *scheduler) updateRetryEvents() {
	var retryOn clusterEvents
	for _, entry := range s.unschedulable {
		retryOn |= entry.retryOn
	}
	s.mu.Lock()
	s.retryOn = retryOn
	missed := s.events&retryOn != 0
	s.mu.Unlock()
	if missed {
		s.requestPass()
	}
}

func (s *scheduler) podChanged(c state.Change[*corev1.Pod]) {
	if events := podEvents(c.Old, c.New); events != 0 {
		s.notify(events)
	}
	switch {
	case c.New == nil:
		if c.Old.Spec.NodeName == "" { // It may have to be removed from s.unschedulable.
			s.requestPass()
		}
	case !needsNode(c.New):
	case c.Old == nil || c.Old.Generation != c.New.Generation || !needsNode(c.Old):
		s.requestPass()
	}
}

// podEvents returns what the change of a Pod means for unschedulable Pods. Either version may be nil.
func podEvents(before, after *corev1.Pod) clusterEvents {
	switch {
	case usesNode(before) && !usesNode(after), losesReservation(before, after):
		return eventResourcesFreed
	case before != nil && volumes.MayUseVolumes(before) && (after == nil || !volumes.MayUseVolumes(after)):
		return eventVolumeChanged // The Pod had already failed, and now its containers have exited.
	case after == nil || podstatus.PodFinished(after):
		return 0
	case !usesNode(before) && usesNode(after):
		return eventPodChanged
	case before == nil:
		return 0
	case usesNode(before) && before.Generation != after.Generation, !maps.Equal(before.Labels, after.Labels):
		return eventResourcesFreed // It may have been resized, and labels decide which rules apply.
	case usesNode(after) && before.DeletionTimestamp == nil && after.DeletionTimestamp != nil:
		return eventPodChanged
	case before.Status.NominatedNodeName != after.Status.NominatedNodeName:
		return eventPodChanged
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
	return p != nil && p.Spec.NodeName != "" && !podstatus.PodFinished(p)
}

func (s *scheduler) nodeChanged(c state.Change[*corev1.Node]) {
	if c.Old == nil || c.New == nil || affectsScheduling(c.Old, c.New) {
		s.notify(eventResourcesFreed)
	}
}

// namespaceChanged watches the labels of namespaces, which affinity and anti-affinity can select, and the annotations
// that place projects.
func (s *scheduler) namespaceChanged(c state.Change[*corev1.Namespace]) {
	if c.Old != nil && c.New != nil &&
		(!maps.Equal(c.Old.Labels, c.New.Labels) || !maps.Equal(c.Old.Annotations, c.New.Annotations)) {
		s.notify(eventResourcesFreed)
	}
}

// budgetChanged also reacts to status changes, because the status reflects the health of the budget's Pods.
func (s *scheduler) budgetChanged(state.Change[*policyv1.PodDisruptionBudget]) {
	s.notify(eventBudgetChanged)
}

// storageChanged returns a function that retries Pods with claims after a change of claims, volumes or classes.
func storageChanged[T object.Object](s *scheduler) func(state.Change[T]) {
	return func(c state.Change[T]) {
		if !c.StatusOnly() {
			s.notify(eventVolumeChanged)
		}
	}
}

// affectsScheduling reports whether a node's change may let a Pod fit that did not fit before, or alter the reason why
// the node is rejected.
func affectsScheduling(before, after *corev1.Node) bool {
	return object.NodeReady(before) != object.NodeReady(after) ||
		before.Spec.Unschedulable != after.Spec.Unschedulable ||
		!maps.Equal(before.Labels, after.Labels) ||
		!slices.Equal(before.Status.DeclaredFeatures, after.Status.DeclaredFeatures) ||
		!slices.EqualFunc(before.Spec.Taints, after.Spec.Taints, sameTaint) ||
		!apiequality.Semantic.DeepEqual(before.Status.Allocatable, after.Status.Allocatable)
}

// sameTaint compares two taints, ignoring timeAdded.
func sameTaint(a, b corev1.Taint) bool {
	return a.Key == b.Key && a.Value == b.Value && a.Effect == b.Effect
}
