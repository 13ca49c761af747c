package job

import (
	"maps"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// generateSelector adds the selector and labels that Kubernetes' API server would have added. Clients such as kubectl
// need them to find the Pods.
func (r *jobSync) generateSelector() {
	generated := object.GeneratedJobLabels(r.job)
	if generated == nil {
		return
	}
	spec := &r.job.Spec
	spec.Template.Labels = labels.Merge(spec.Template.Labels, generated)
	spec.Selector = metav1.SetAsLabelSelector(labels.Set{batchv1.ControllerUidLabel: string(r.job.UID)})
	if len(r.job.Labels) == 0 {
		r.job.Labels = maps.Clone(spec.Template.Labels)
	}
}

// claimPods adopts the Job's orphaned Pods after a cluster rebuild, and releases Pods that the selector no longer
// matches. It returns the Pods that the Job owns afterwards.
func (r *jobSync) claimPods() []*corev1.Pod {
	for _, pod := range adoptOrphans(r.tx, r.job) {
		if start := r.job.Status.StartTime; !pod.CreationTimestamp.IsZero() &&
			(start == nil || pod.CreationTimestamp.Before(start)) {
			r.job.Status.StartTime = new(pod.CreationTimestamp) // A rebuild does not extend the deadline.
		}
	}
	selector := object.KindOf(r.job).Workload.Selector(r.job)
	return slices.DeleteFunc(ownedPods(r.tx, r.job), func(pod *corev1.Pod) bool {
		if podcontrol.Selects(selector, pod.Labels) {
			return false
		}
		released := withoutFinalizer(pod)
		released.OwnerReferences = nil
		r.tx.Update(released)
		return true
	})
}

func ownedPods(r state.Reader, job *batchv1.Job) []*corev1.Pod {
	return slices.Collect(state.ListBy(r, tables.PodsByOwner, string(job.UID)))
}

// adoptOrphans makes the Job the controller of its orphaned Pods, and returns them. They are all uncounted, because the
// count was lost with the previous store.
func adoptOrphans(tx *state.Txn, job *batchv1.Job) (adopted []*corev1.Pod) {
	for _, orphan := range slices.Collect(state.ListBy(tx, tables.OrphanJobPods, job.Namespace+"/"+job.Name)) {
		if owner, ok := podcontrol.JobOf(tx, orphan); !ok || owner.UID != job.UID {
			continue
		}
		pod := withoutFinalizer(orphan)
		pod.Finalizers = append(pod.Finalizers, batchv1.JobTrackingFinalizer)
		pod.Labels = labels.Merge(pod.Labels, object.GeneratedJobLabels(job))
		controller := metav1.NewControllerRef(job, object.KindOf(job).GroupVersionKind)
		pod.OwnerReferences = []metav1.OwnerReference{*controller}
		tx.Update(pod)
		adopted = append(adopted, pod)
	}
	return adopted
}

// cleanUpFinishedJob handles Pods that a node reports after their Job has finished. It keeps finished Pods and deletes
// active Pods. The Job itself stays as it is.
func cleanUpFinishedJob(tx *state.Txn, job *batchv1.Job, now time.Time) {
	adoptOrphans(tx, job)
	for _, pod := range ownedPods(tx, job) {
		if object.HasJobTrackingFinalizer(pod) {
			pod = removeTrackingFinalizer(tx, pod)
		}
		if pod != nil && podcontrol.Active(pod) {
			podcontrol.Delete(tx, pod, now)
		}
	}
}

// removeTrackingFinalizer removes the finalizer and returns the changed Pod. If only the finalizer was blocking the
// Pod's deletion, it deletes the Pod and returns nil.
func removeTrackingFinalizer(tx *state.Txn, pod *corev1.Pod) *corev1.Pod {
	if pod.DeletionTimestamp != nil && podstatus.PodFinished(pod) {
		tx.Delete(pod)
		return nil
	}
	counted := withoutFinalizer(pod)
	tx.Update(counted)
	return counted
}

// withoutFinalizer returns a shallow copy of the Pod without the tracking finalizer.
func withoutFinalizer(pod *corev1.Pod) *corev1.Pod {
	changed := *pod
	changed.Finalizers = slices.DeleteFunc(slices.Clone(pod.Finalizers), func(name string) bool {
		return name == batchv1.JobTrackingFinalizer
	})
	return &changed
}
