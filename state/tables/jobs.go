package tables

import (
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
)

var (
	// JobsByOwner finds Jobs by the uid of their controller; "" finds Jobs without one.
	JobsByOwner = state.NewIndex("owner", controllerUID[*batchv1.Job])
	// OrphanJobPods finds the Pods that were created for a Job but have no controller. The key is the namespace/name of
	// that Job, or of the CronJob that its name suggests.
	OrphanJobPods = state.NewIndex("orphan-job", func(p *corev1.Pod) []string {
		job := p.Annotations[object.JobAnnotation]
		if job == "" || metav1.GetControllerOfNoCopy(p) != nil {
			return nil
		}
		keys := []string{p.Namespace + "/" + job}
		if cron, _, ok := object.SplitCronRun(job); ok {
			keys = append(keys, p.Namespace+"/"+cron)
		}
		return keys
	})
)

// RemovePod deletes a Pod that is no longer running, or whose node is lost. If a Job has yet to count the Pod, the Pod
// is only marked as finished and terminating. The Job controller then counts and deletes the Pod in one transaction.
func RemovePod(tx *state.Txn, pod *corev1.Pod, now time.Time) {
	if !hasUncountedJobOwner(tx, pod) {
		tx.Delete(pod)
		return
	}
	tx.Require(pod) // Conflict if the node concurrently reports that the Pod has succeeded.
	tx.Update(podstatus.MarkTerminating(pod, now))
	if podstatus.PodFinished(pod) {
		return
	}
	failed := *pod
	failed.Status.Phase = corev1.PodFailed
	isDisruption := func(c corev1.PodCondition) bool { return c.Type == corev1.DisruptionTarget }
	if isNodeLost(tx, pod.Spec.NodeName) && !slices.ContainsFunc(pod.Status.Conditions, isDisruption) {
		failed.Status.Conditions = append(slices.Clip(pod.Status.Conditions), corev1.PodCondition{
			Type:               corev1.DisruptionTarget,
			Status:             corev1.ConditionTrue,
			Reason:             "DeletionByPodGC",
			Message:            "node " + pod.Spec.NodeName + " is lost",
			LastTransitionTime: metav1.NewTime(now.Truncate(time.Second)),
		})
	}
	tx.SetStatus(&failed)
}

func hasUncountedJobOwner(r state.Reader, pod *corev1.Pod) bool {
	ref := metav1.GetControllerOfNoCopy(pod)
	if ref == nil || !object.HasJobTrackingFinalizer(pod) {
		return false
	}
	owner, _ := Owner(r, pod.Namespace, ref)
	_, isJob := owner.(*batchv1.Job)
	return isJob
}

func isNodeLost(r state.Reader, name string) bool {
	node, ok := state.Get[*corev1.Node](r, state.Key{Name: name})
	return name != "" && (!ok || object.NodeUnreachable(node))
}
