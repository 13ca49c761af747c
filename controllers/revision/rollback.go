package revision

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// recheckInterval is how often a failed revision is checked again while its rollback is skipped. Watching the nodes
// would cost more than polling: they change constantly, mostly in ways that do not matter here.
const recheckInterval = 10 * time.Second

// nodeRecoveryGracePeriod is how long the Pods of a node have to start once the node has recovered.
const nodeRecoveryGracePeriod = object.ProgressDeadline

// regressionGracePeriod replaces nodeRecoveryGracePeriod for Pods that have started, and that health has seen fail.
const regressionGracePeriod = 30 * time.Second

// pressureConditions are the conditions under which a Ready node rejects Pods.
var pressureConditions = []corev1.NodeConditionType{
	corev1.NodeMemoryPressure,
	corev1.NodeDiskPressure,
	corev1.NodePIDPressure,
}

// RollbackFunc rolls back the failed active revision by reactivating its fallback. It writes the failed revision's
// status in the same transaction, so that no reader sees the revision as failed but not yet rolled back.
type RollbackFunc func(tx *state.Txn, failed *object.Revision, now time.Time)

// wantsRollback reports whether a workload of the active revision has failed, and rollbackOnFailure applies.
func wantsRollback(cluster *object.Cluster, active *object.Revision, pending []pendingWorkload) bool {
	// The phase is not enough: it stays Failed even if workloads recover after a skipped rollback.
	failed := slices.ContainsFunc(pending, func(w pendingWorkload) bool { return w.failed })
	return cluster.RollsBackOnFailure() && failed && active.CanRollBack()
}

// rollBackOnFailure starts the rollback of the failed active revision, unless it is pointless or harmful. In that case
// it adds the reason to the revision's message, and returns when to check again.
func (c *progressCheck) rollBackOnFailure(
	tx *state.Txn, failed *object.Revision, pending []pendingWorkload, rollBack RollbackFunc,
) (again time.Duration) {
	reason := rollbackCheck{Reader: tx, activatedAt: c.activatedAt, now: c.now}.skipReason(pending)
	if reason == "" {
		if harm := harmOfRollback(tx, failed, c.health); harm != "" {
			const format = "%s; push a fix, or roll back anyway with `git revert %s..%s`"
			reason = fmt.Sprintf(format, harm, failed.Status.Fallback, failed.Name)
		}
	}
	if reason != "" {
		failed.Status.Message += " (not rolled back: " + reason + ")"
		updateStatus(tx, tables.Cluster(tx), failed)
		return recheckInterval
	}
	rollBack(tx, failed, c.now)
	return 0
}

// rollbackCheck holds the inputs for deciding whether a revision has caused a failure.
type rollbackCheck struct {
	state.Reader
	activatedAt time.Time // when the revision became active
	now         time.Time
	grace       time.Duration // how long a node's recovery excuses the failure in question
}

// skipReason returns a reason why the failure may not be caused by the commits since the last good revision. It returns
// "" if at least one workload's failure has no other explanation: the commits are then assumed to be the cause.
func (c rollbackCheck) skipReason(pending []pendingWorkload) (why string) {
	for i := range pending {
		if !pending[i].failed {
			continue
		}
		why = c.skipReasonFor(&pending[i])
		if why == "" {
			return ""
		}
	}
	return why
}

// skipReasonFor is like skipReason for a single failed object.
func (c rollbackCheck) skipReasonFor(w *pendingWorkload) (why string) {
	failed, namespace := w.object, w.object.GetNamespace()
	isRegression := w.subject != health.Ref{} // It may be a client of a Service in another namespace.
	if !isRegression && !changedIn(c, namespace) {
		return "nothing changed in namespace " + namespace
	}
	if task, ok := failed.(*object.VolumeTask); ok {
		return c.skipReasonForTransfer(task)
	}
	if _, ok := failed.(*corev1.PersistentVolumeClaim); ok {
		return "volumes do not shrink"
	}
	if result, ok := failed.(*object.JobResult); ok && result.WasInterrupted() {
		job := tables.Name(c, "Job", state.Key{Namespace: namespace, Name: result.Spec.Job})
		return job.Short().String() + " was interrupted"
	}
	c.grace = nodeRecoveryGracePeriod
	if isRegression {
		c.grace = regressionGracePeriod
	}
	for _, pod := range unreadyPods(c, failed) {
		why = c.nodeProblemForPod(pod)
		if why == "" {
			return ""
		}
	}
	return why
}

// changedIn reports whether anything that affects a namespace has changed since the last good revision.
func changedIn(r state.Reader, namespace string) bool {
	for lastGood := range state.List[*object.LastGood](r, "") {
		if lastGood.Namespace == "" || lastGood.Namespace == namespace {
			return true
		}
	}
	return false
}

// unreadyPods returns the Pods that keep a workload from being available. For a declared Pod it returns that Pod.
func unreadyPods(r state.Reader, failed object.Object) (pods []*corev1.Pod) {
	if pod, ok := failed.(*corev1.Pod); ok {
		return []*corev1.Pod{pod}
	}
	for pod, owner := range tables.PodsOf(r, failed) {
		if blocksRollout(pod) && object.IsUpToDate(failed, owner, pod) {
			pods = append(pods, pod)
		}
	}
	return pods
}

// nodeProblemForPod describes a node problem that may be keeping the Pod from running, or returns "".
func (c rollbackCheck) nodeProblemForPod(pod *corev1.Pod) string {
	if pod.Spec.NodeName != "" {
		node, ok := state.Get[*corev1.Node](c, state.Key{Name: pod.Spec.NodeName})
		if !ok {
			return ""
		}
		return c.nodeProblem(node)
	}
	for node := range state.List[*corev1.Node](c, "") {
		if !object.NodeJoined(node) { // a node that is only declared may never join
			continue
		}
		if why := c.nodeProblem(node); why != "" {
			return why
		}
	}
	return ""
}

// nodeProblem describes why a node may not be running its Pods, or returns "". A node that has recovered during the
// rollout gets some time to start them.
func (c rollbackCheck) nodeProblem(node *corev1.Node) string {
	ready := object.NodeCondition(node, corev1.NodeReady)
	switch {
	case ready.Status != corev1.ConditionTrue:
		return fmt.Sprintf("node %s is not Ready", node.Name)
	case c.recoveredRecently(ready.LastTransitionTime.Time):
		return fmt.Sprintf("node %s became Ready only recently", node.Name)
	}
	for _, kind := range pressureConditions {
		switch pressure := object.NodeCondition(node, kind); {
		case pressure.Status == corev1.ConditionTrue:
			return fmt.Sprintf("node %s has %s", node.Name, kind)
		case c.recoveredRecently(pressure.LastTransitionTime.Time):
			return fmt.Sprintf("node %s had %s until recently", node.Name, kind)
		}
	}
	return ""
}

// recoveredRecently reports whether a node recovered during the rollout, and less than c.grace ago.
func (c rollbackCheck) recoveredRecently(recovered time.Time) bool {
	return recovered.After(c.activatedAt) && c.now.Before(recovered.Add(c.grace))
}
