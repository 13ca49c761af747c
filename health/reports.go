package health

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// ReasonAwaitingNodes means that the stored statuses are from before the servers started. The machines may have
// rebooted since.
const ReasonAwaitingNodes = "AwaitingNodes"

// AwaitingNodes returns the check of a cluster whose servers have just started. It names no node, because it qualifies
// the report of every user.
func AwaitingNodes() Check {
	const text = "the servers have just started, and are waiting for the nodes to report"
	return newVerdict(clusterPart(partReports), Progressing, ReasonAwaitingNodes, text, "").Check
}

// StatusesAreCurrent reports whether every Ready node has reported, and no workload counts Pods that are no longer
// Ready. hasReported must not know of reports that view lacks.
func StatusesAreCurrent(view state.Reader, hasReported func(node string) bool) bool {
	for node := range state.List[*corev1.Node](view, "") {
		if object.NodeReady(node) && !hasReported(node.Name) {
			return false
		}
	}
	for _, kind := range checkedKinds(view) {
		if !isLongRunning(Ref{Kind: kind.Kind}) || kind.Workload == nil {
			continue
		}
		for workload := range state.ListKind(view, kind, "") {
			isOwned := metav1.GetControllerOfNoCopy(workload) != nil
			if !isOwned && int(kind.Workload.Rollout(workload).Ready) > countReadyPods(view, workload) {
				return false
			}
		}
	}
	return true
}

func countReadyPods(view state.Reader, workload object.Object) (ready int) {
	for pod := range tables.PodsOf(view, workload) {
		if podstatus.PodReady(pod) {
			ready++
		}
	}
	return ready
}
