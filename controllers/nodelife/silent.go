package nodelife

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/event"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// outOfService reports whether a node is silent and has the out-of-service taint, by which Git asserts that nothing
// runs there any more. On a responsive node the taint has no special meaning.
func outOfService(node *corev1.Node) bool {
	return object.Silent(node) && slices.ContainsFunc(node.Spec.Taints, func(t corev1.Taint) bool {
		return t.Key == corev1.TaintNodeOutOfService
	})
}

// evictFromSilent deletes a Pod at once, without waiting for a node that may never answer. If the node comes back, it
// learns of the deletion and stops the Pod. A Pod that must not run twice stays until the node reports that it is gone.
func (p *pass) evictFromSilent(node *corev1.Node, pod *corev1.Pod) {
	if podcontrol.RunsOnce(p.tx, pod) {
		p.hold(node, pod)
		return
	}
	p.report(pod, "from node "+node.Name+", of which nothing is heard")
	tables.RemovePod(p.tx, pod, p.now)
}

// hold marks a Pod as terminating. A condition and a single Event explain why it is not replaced yet.
func (p *pass) hold(node *corev1.Node, pod *corev1.Pod) {
	if object.PodCondition(pod, object.MayStillRun).Status == corev1.ConditionTrue {
		return
	}
	const format = "it may still run on node %s, of which nothing is heard, so its successor waits until the node is " +
		"back; if the machine is off for good, give the node the taint %s=:NoExecute in Git"
	message := fmt.Sprintf(format, node.Name, corev1.TaintNodeOutOfService)
	podcontrol.Delete(p.tx, pod, p.now)
	held, ok := state.Get[*corev1.Pod](p.tx, state.KeyOf(pod))
	if !ok {
		return
	}
	held = held.DeepCopy()
	held.Status.Conditions = append(held.Status.Conditions, corev1.PodCondition{
		Type:               object.MayStillRun,
		Status:             corev1.ConditionTrue,
		Reason:             reasonSilent,
		Message:            message,
		LastTransitionTime: metav1.NewTime(p.now.Truncate(time.Second)),
	})
	p.tx.SetStatus(held)
	p.evicted++
	event.Emit(p.tx, event.Event{
		About:   pod,
		From:    component,
		Type:    corev1.EventTypeWarning,
		Reason:  reasonHeld,
		Message: "Not replaced yet: " + message,
	}, p.now)
}

// evictFromGone deletes a Pod of a node that is out of service. Git says that the Pod no longer runs, so there is no
// need to wait until it has stopped. at is when the Pod's tolerations end.
func (p *pass) evictFromGone(node *corev1.Node, pod *corev1.Pod, at time.Time) {
	if pod.DeletionTimestamp == nil && p.isLater(at) {
		return
	}
	p.report(pod, "node "+node.Name+" is out of service, as Git says")
	tables.RemovePod(p.tx, pod, p.now)
}
