package revision

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/conceal"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/times"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/verdict"
)

// isDrained reports whether Git declares a taint that evicts a node's Pods.
func isDrained(node *corev1.Node) bool {
	return podcontrol.IsDrained(node) && object.NodeJoined(node)
}

// pendingEvictions returns the Pods that have yet to leave a drained node. Their workloads are available until they do.
func (c *collector) pendingEvictions() (awaitingImages, others []verdict.Fact) {
	for node := range state.List[*corev1.Node](c, "") {
		if !isDrained(node) {
			continue
		}
		for pod := range state.ListBy(c, tables.PodsByNode, node.Name) {
			// A node that is down cannot confirm that a Pod has stopped. The Pod's workload says whether that matters.
			gone := podstatus.PodFinished(pod) || pod.DeletionTimestamp != nil && !object.NodeReady(node)
			switch due, evicted := c.evictionTime(pod, node); {
			case gone:
			case !evicted:
				c.noteIfReturned(pod, node)
			case podcontrol.Active(pod) && pod.Annotations[object.SuccessorNodeAnnotation] != "":
				awaitingImages = append(awaitingImages, c.pendingEviction(pod, due))
			default:
				others = append(others, c.pendingEviction(pod, due))
			}
		}
	}
	return awaitingImages, others
}

// evictionTime returns when a Pod is due to leave a drained node. evicted is false if it may stay.
func (c *collector) evictionTime(pod *corev1.Pod, node *corev1.Node) (due time.Time, evicted bool) {
	for _, taint := range node.Spec.Taints {
		tolerated, forever := podcontrol.TolerationTime(pod, &taint, 0)
		if forever || !podcontrol.IsDrainTaint(&taint) {
			continue
		}
		added := c.now // until package nodelifecycle has seen the taint
		if taint.TimeAdded != nil {
			added = taint.TimeAdded.Time
		}
		if tolerated > 0 && pod.CreationTimestamp.After(added) {
			continue // No other node had room for it, so its successor would be scheduled here, too.
		}
		if end := added.Add(tolerated); !evicted || end.Before(due) {
			due, evicted = end, true
		}
	}
	return due, evicted
}

// noteIfReturned records a Pod that was scheduled onto a drained node, and will be evicted from it again.
func (c *collector) noteIfReturned(pod *corev1.Pod, node *corev1.Node) {
	if _, evicted := podcontrol.DrainTime(pod, node); evicted {
		c.returned = append(c.returned, object.BaselineID(workloadOf(c, pod)))
	}
}

func (c *collector) pendingEviction(pod *corev1.Pod, due time.Time) verdict.Fact {
	w := verdict.Fact{Object: workloadOf(c, pod), Basis: verdict.Observed, IsRequested: true}
	w.Text = func() string {
		const format = "node %s is being drained: %s %s"
		return fmt.Sprintf(format, pod.Spec.NodeName, wording.Name(pod), c.evictionState(pod, due))
	}
	w.Progress = func(time.Time) time.Time {
		if pod.DeletionTimestamp != nil && !pod.CreationTimestamp.After(due) { // otherwise it keeps coming back
			return pod.DeletionTimestamp.Time
		}
		if podcontrol.IsMoving(c, pod) {
			return c.now // The transfer has a deadline of its own.
		}
		return times.Later(times.Later(due, c.budgets.lastReady(pod)), lastReplacement(c, pod))
	}
	return w
}

// lastReplacement returns when a drain last asked for a successor in a Pod's ReplicaSet, or the zero time.
func lastReplacement(r state.Reader, pod *corev1.Pod) (last time.Time) {
	owner := metav1.GetControllerOfNoCopy(pod)
	if owner == nil {
		return last
	}
	for sibling := range state.ListBy(r, tables.ReplacedPods, string(owner.UID)) {
		at, _ := time.Parse(time.RFC3339, sibling.Annotations[object.ReplacedSinceAnnotation])
		last = times.Later(last, at)
	}
	return last
}

// workloadOf returns the Pod itself if it has no owner.
func workloadOf(r state.Reader, pod *corev1.Pod) object.Object {
	if _, top := tables.Owners(r, pod); top != nil {
		return top
	}
	return pod
}

// evictionState says why a Pod is still on a drained node.
func (c *collector) evictionState(pod *corev1.Pod, due time.Time) string {
	switch {
	case pod.DeletionTimestamp != nil:
		return "is terminating"
	case !c.hasPassed(due):
		return "tolerates the taint until " + due.UTC().Format(time.RFC3339)
	case podcontrol.IsMoving(c, pod):
		return "keeps running until its volumes are copied"
	}
	if budget := podcontrol.NewBudgets(c).TryEvict(pod); budget != "" {
		return "cannot be evicted without violating PodDisruptionBudget " + budget
	}
	if !podcontrol.CountsAsReplica(pod) {
		return joinReason("keeps running until its successor is available", explainWorstPod(c, workloadOf(c, pod)))
	}
	missing := podcontrol.MissingSuccessorImages(c, pod, pod.Annotations[object.SuccessorNodeAnnotation])
	if missing != "" {
		return "keeps running, because " + conceal.Message(c, missing, pod, workloadOf(c, pod))
	}
	return "is about to be evicted"
}

// budgetProgress finds out when PodDisruptionBudgets last gained a ready Pod. A drain that they slow down advances with
// each one.
type budgetProgress struct {
	state.Reader
	namespaces map[string]map[state.Key]time.Time // by namespace and budget; each namespace is read once
}

// lastReady returns when a Pod that shares a budget with the given one last became ready, or the zero time.
func (b *budgetProgress) lastReady(pod *corev1.Pod) (last time.Time) {
	podcontrol.BudgetsOf(b, pod, func(budget state.Key) { last = times.Later(last, b.read(budget.Namespace)[budget]) })
	return last
}

func (b *budgetProgress) read(namespace string) map[state.Key]time.Time {
	if known := b.namespaces[namespace]; known != nil {
		return known
	}
	byBudget := map[state.Key]time.Time{}
	for pod := range state.List[*corev1.Pod](b, namespace) {
		if ready := podstatus.PodCondition(pod, corev1.PodReady); ready.Status == corev1.ConditionTrue {
			podcontrol.BudgetsOf(b, pod, func(key state.Key) {
				byBudget[key] = times.Later(byBudget[key], ready.LastTransitionTime.Time)
			})
		}
	}
	b.namespaces[namespace] = byBudget
	return byBudget
}
