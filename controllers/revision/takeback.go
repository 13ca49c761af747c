package revision

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// recheckInterval is how often a failed revision is judged again while its failure is excused. Watching the nodes would
// cost more: they change constantly, mostly in ways that do not matter here.
const recheckInterval = 10 * time.Second

// startWithin is how long the Pods of a node have to start once the node has recovered.
const startWithin = object.ProgressDeadline

// pressures are the conditions under which a Ready node turns Pods away.
var pressures = []corev1.NodeConditionType{corev1.NodeMemoryPressure, corev1.NodeDiskPressure, corev1.NodePIDPressure}

// circumstances holds the inputs for deciding whether a revision is to blame for a failure.
type circumstances struct {
	state.Reader
	begun time.Time // when the revision came into force
	now   time.Time
}

// excuse returns a reason why the failure may not be caused by the commits since the last good revision. It returns ""
// if they are to blame, which is the case as soon as one failed workload has no excuse.
func (c circumstances) excuse(open []lagging) (why string) {
	for i := range open {
		if !open[i].failed {
			continue
		}
		if why = c.excuseOf(open[i].object); why == "" {
			return ""
		}
	}
	return why
}

// excuseOf is like excuse for a single workload, declared Pod or JobResult.
func (c circumstances) excuseOf(failed object.Object) (why string) {
	namespace := failed.GetNamespace()
	if !changedIn(c, namespace) {
		return "nothing in namespace " + namespace + " was changed"
	}
	if result, ok := failed.(*object.JobResult); ok && podcontrol.Interrupted(result) {
		return "Job " + result.Spec.Job + " did not fail by its own fault"
	}
	for _, pod := range lackingPods(c, failed) {
		if why = c.troubleFor(pod); why == "" {
			return ""
		}
	}
	return why
}

// changedIn reports whether anything that affects a namespace has changed since the last good revision.
func changedIn(r state.Reader, namespace string) bool {
	for kept := range state.List[*object.LastGood](r, "") {
		if kept.Namespace == "" || kept.Namespace == namespace {
			return true
		}
	}
	return false
}

// lackingPods returns the Pods that keep a workload from being available. For a declared Pod it returns that Pod.
func lackingPods(r state.Reader, failed object.Object) (pods []*corev1.Pod) {
	if pod, ok := failed.(*corev1.Pod); ok {
		return []*corev1.Pod{pod}
	}
	for pod, maker := range tables.PodsOf(r, failed) {
		if lacking(pod) && object.IsNewest(failed, maker, pod) {
			pods = append(pods, pod)
		}
	}
	return pods
}

// troubleFor describes a node problem that may be keeping the Pod from running, or returns "".
func (c circumstances) troubleFor(pod *corev1.Pod) string {
	if pod.Spec.NodeName != "" {
		node, ok := state.Get[*corev1.Node](c, state.Key{Name: pod.Spec.NodeName})
		if !ok {
			return ""
		}
		return c.troubleOf(node)
	}
	for node := range state.List[*corev1.Node](c, "") {
		if !object.Joined(node) { // a node that is only declared may never join
			continue
		}
		if why := c.troubleOf(node); why != "" {
			return why
		}
	}
	return ""
}

// troubleOf describes why a node may not be running its Pods, or returns "". A node that has recovered during the
// rollout gets startWithin to start them.
func (c circumstances) troubleOf(node *corev1.Node) string {
	ready := object.NodeCondition(node, corev1.NodeReady)
	switch {
	case ready.Status != corev1.ConditionTrue:
		return fmt.Sprintf("node %s is not Ready", node.Name)
	case c.isRecent(ready.LastTransitionTime.Time):
		return fmt.Sprintf("node %s became Ready only recently", node.Name)
	}
	for _, kind := range pressures {
		switch pressure := object.NodeCondition(node, kind); {
		case pressure.Status == corev1.ConditionTrue:
			return fmt.Sprintf("node %s has %s", node.Name, kind)
		case c.isRecent(pressure.LastTransitionTime.Time):
			return fmt.Sprintf("node %s had %s until recently", node.Name, kind)
		}
	}
	return ""
}

// isRecent reports whether a node recovered during the rollout, and less than startWithin ago.
func (c circumstances) isRecent(recovered time.Time) bool {
	return recovered.After(c.begun) && c.now.Before(recovered.Add(startWithin))
}

// forgetLastGood deletes the earlier declarations that were kept for a rollback. The revision in force works, so no
// rollback will go further back than it.
func forgetLastGood(tx *state.Txn) {
	for _, kept := range slices.Collect(state.List[*object.LastGood](tx, "")) {
		tx.Delete(kept)
	}
}
