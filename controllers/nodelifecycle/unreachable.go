package nodelifecycle

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// evictFromUnreachable deletes a Pod immediately, without waiting for a node that may never respond. If the node comes
// back, it learns of the deletion and stops the Pod. A Pod that must not run twice stays until the node reports that
// the Pod has stopped.
func (p *evictionPass) evictFromUnreachable(node *corev1.Node, pod *corev1.Pod) {
	if podcontrol.MustNotRunTwice(p.tx, pod) {
		p.markMayStillRun(node, pod)
		return
	}
	p.recordEviction(pod, "node "+node.Name+" is unreachable")
	tables.RemovePod(p.tx, pod, p.now)
}

// markMayStillRun marks a Pod as terminating. A condition and a single Event explain why it is not replaced yet.
func (p *evictionPass) markMayStillRun(node *corev1.Node, pod *corev1.Pod) {
	if pod.DeletionTimestamp != nil && mayStillRun(pod) {
		return
	}
	cause := mayStillRunCondition(node, pod)
	if podcontrol.DeleteBecause(p.tx, pod, cause, p.now) {
		p.reportNotReplaced(pod, cause)
	}
}

func mayStillRun(pod *corev1.Pod) bool {
	return podstatus.PodCondition(pod, podproblem.MayStillRun).Status == corev1.ConditionTrue
}

func mayStillRunCondition(node *corev1.Node, pod *corev1.Pod) corev1.PodCondition {
	const format = "the %s may still be running on node %s, which is unreachable, so it is not replaced until " +
		"the node recovers; if the node is permanently down, commit the taint %s with `mainstay node abandon %[2]s`"
	return corev1.PodCondition{
		Type:    podproblem.MayStillRun,
		Status:  corev1.ConditionTrue,
		Reason:  reasonNodeNotReady,
		Message: wording.For(pod).Sprintf(format, wording.Pod, node.Name, corev1.TaintNodeOutOfService),
	}
}

func (p *evictionPass) reportNotReplaced(pod *corev1.Pod, cause corev1.PodCondition) {
	p.changed++
	event.For(p.tx, pod, component, p.now).Warning(reasonMayStillRun, "Not replaced yet: "+cause.Message)
}

// evictFromOutOfService deletes a Pod of a node that is out of service. The taint in Git asserts that the Pod is no
// longer running, so there is no need to wait until it has stopped. deadline is when the Pod's tolerations expire.
func (p *evictionPass) evictFromOutOfService(node *corev1.Node, pod *corev1.Pod, deadline time.Time) {
	if pod.DeletionTimestamp == nil && p.deferUntil(deadline) {
		return
	}
	p.recordEviction(pod, "node "+node.Name+" is tainted as out of service in Git")
	tables.RemovePod(p.tx, pod, p.now)
}
