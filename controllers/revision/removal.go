package revision

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/overlap"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/verdict"
)

// pendingRemovals returns the Pods that still run although the commit has removed or replaced them. Like
// outdatedStatus, it reads all Pods.
func (c *collector) pendingRemovals() (pending []verdict.Fact) {
	for pod := range state.List[*corev1.Pod](c, "") {
		// Until its node has removed it, a Compose service holds names and addresses that Compose may need next.
		holdsNames := tables.ProjectName(pod) != "" && pod.DeletionTimestamp != nil
		isUnwanted := isRemoved(c, pod) || c.isReplaced(pod)
		isGone := podstatus.PodFinished(pod) && !holdsNames
		if isGone || !isUnwanted || !c.Covers(pod.Namespace) {
			continue
		}
		// A node that is down cannot confirm the stop. A Pod that was overdue before this revision is not its concern.
		node, isBound := state.Get[*corev1.Node](c, state.Key{Name: pod.Spec.NodeName})
		isOverdue := pod.DeletionTimestamp != nil && pod.DeletionTimestamp.Time.Before(c.ActivatedAt)
		if !isBound || !object.NodeReady(node) || isOverdue {
			continue
		}
		c.requeueAfter(outdatedRecheckInterval)
		w := pendingf("%s is stopping", wording.Name(pod))
		w.Object, w.Progress = pod, func(now time.Time) time.Time { return waitingSince(c, pod, now) }
		w.IsRequested = true
		pending = append(pending, *w)
	}
	return pending
}

// isReplaced reports whether a Pod is stopping, and belongs to an affected service that overlaps by default. Scripts
// rely on its old container being gone after `wait`, as it is after `docker compose up`.
func (c *collector) isReplaced(pod *corev1.Pod) bool {
	if pod.DeletionTimestamp == nil {
		return false
	}
	_, workload := tables.Owners(c, pod)
	if workload == nil || !overlap.IsPreferred(workload) {
		return false
	}
	subject := object.SubjectOf(workload)
	return c.Expectation(subject).Subject == subject
}

// isRemoved reports whether a Pod, or the workload that it belongs to, has been deleted.
func isRemoved(r state.Reader, pod *corev1.Pod) bool {
	if metav1.GetControllerOfNoCopy(pod) == nil {
		return pod.DeletionTimestamp != nil
	}
	creator, _ := tables.Owners(r, pod)
	return tables.AllOwnersDeleted(r, pod) || creator != nil && tables.AllOwnersDeleted(r, creator)
}
