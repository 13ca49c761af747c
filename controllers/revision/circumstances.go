package revision

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/verdict"
)

// pressureConditions are the conditions under which a Ready node rejects Pods.
var pressureConditions = []corev1.NodeConditionType{
	corev1.NodeMemoryPressure,
	corev1.NodeDiskPressure,
	corev1.NodePIDPressure,
}

// Circumstances implements verdict.Facts.
func (c *collector) Circumstances(f verdict.Fact) verdict.Circumstances {
	found := verdict.Circumstances{
		IsUnchanged:  !changedIn(c, c.Scope, f.Object.GetNamespace()),
		Irreversible: whyIrreversible(c, f.Object),
	}
	if task, ok := f.Object.(*object.VolumeTask); ok {
		found.Nodes = append(found.Nodes, conditionsOf(nodesOfTask(c, task)))
		return found
	}
	pods := unreadyPods(c, f.Object)
	if f.Pod != nil {
		pods = append(pods, f.Pod)
	}
	for _, pod := range pods {
		found.Nodes = append(found.Nodes, conditionsOf(nodesFor(c, pod)))
	}
	return found
}

// whyIrreversible says why a rollback would not repair an object, or returns "". It does cancel a move, and revert a
// rename.
func whyIrreversible(r state.Reader, failed object.Object) string {
	switch obj := failed.(type) {
	case *object.VolumeTask:
		if obj.Spec.Type == object.TaskRestore || obj.Spec.Type == object.TaskClone {
			return "a rollback would not bring the data of " + volumes.NameOfClaim(r, obj).String()
		}
	case *object.Backup:
		return "the new image has not started, and does once a backup succeeds"
	case *corev1.PersistentVolumeClaim:
		return "volumes do not shrink"
	case *object.JobResult:
		if obj.WasInterrupted() {
			job := tables.Name(r, "Job", state.Key{Namespace: obj.Namespace, Name: obj.Spec.Job})
			return job.Short().String() + " was interrupted"
		}
	}
	return ""
}

// changedIn reports whether anything that affects a namespace has changed since the last good revision.
func changedIn(r state.Reader, scope object.Scope, namespace string) bool {
	for lastGood := range tables.LastGoods(r, scope) {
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

// nodesFor returns the node of a Pod, or all nodes if it has none yet.
func nodesFor(r state.Reader, pod *corev1.Pod) (nodes []*corev1.Node) {
	if pod.Spec.NodeName != "" {
		if node, ok := state.Get[*corev1.Node](r, state.Key{Name: pod.Spec.NodeName}); ok {
			nodes = append(nodes, node)
		}
		return nodes
	}
	for node := range state.List[*corev1.Node](r, "") {
		if object.NodeJoined(node) { // a node that is only declared may never join
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// conditionsOf returns the conditions that decide whether nodes run Pods.
func conditionsOf(nodes []*corev1.Node) (all []verdict.NodeCondition) {
	for _, node := range nodes {
		for _, kind := range append([]corev1.NodeConditionType{corev1.NodeReady}, pressureConditions...) {
			condition := object.NodeCondition(node, kind)
			isTrue := condition.Status == corev1.ConditionTrue
			all = append(all, verdict.NodeCondition{
				Node:    node.Name,
				Type:    kind,
				IsOver:  isTrue == (kind == corev1.NodeReady),
				EndedAt: condition.LastTransitionTime.Time,
			})
		}
	}
	return all
}
