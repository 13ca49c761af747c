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
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// generateSelector adds the selector and labels that Kubernetes' API server would have added. Clients such as kubectl
// need them to find the Pods.
func (r *run) generateSelector() {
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

// claim adopts the Pods that a rebuilt cluster has found, and releases those that the selector no longer matches. It
// returns the Pods that the Job owns afterwards.
func (r *run) claim() []*corev1.Pod {
	for _, pod := range adopt(r.tx, r.job) {
		if start := r.job.Status.StartTime; !pod.CreationTimestamp.IsZero() &&
			(start == nil || pod.CreationTimestamp.Before(start)) {
			r.job.Status.StartTime = new(pod.CreationTimestamp) // A rebuild does not extend the deadline.
		}
	}
	selector := object.KindOf(r.job).Workload.Selector(r.job)
	return slices.DeleteFunc(owned(r.tx, r.job), func(pod *corev1.Pod) bool {
		if podcontrol.Selects(selector, pod.Labels) {
			return false
		}
		released := withoutFinalizer(pod)
		released.OwnerReferences = nil
		r.tx.Update(released)
		return true
	})
}

func owned(r state.Reader, job *batchv1.Job) []*corev1.Pod {
	return slices.Collect(state.ListBy(r, tables.PodsByOwner, string(job.UID)))
}

// adopt makes the Job the controller of its orphaned Pods, and returns them. They are all uncounted, because the count
// was lost with the previous store.
func adopt(tx *state.Txn, job *batchv1.Job) (adopted []*corev1.Pod) {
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

// tidy handles Pods that a node reports after their Job has finished. It keeps the finished ones and stops the others.
// The Job itself stays as it is.
func tidy(tx *state.Txn, job *batchv1.Job, now time.Time) {
	adopt(tx, job)
	for _, pod := range owned(tx, job) {
		if object.Uncounted(pod) {
			pod = untrack(tx, pod)
		}
		if pod != nil && podcontrol.Active(pod) {
			podcontrol.Delete(tx, pod, now)
		}
	}
}

// untrack removes the finalizer and returns the changed Pod. If only the finalizer kept the Pod, untrack deletes it and
// returns nil.
func untrack(tx *state.Txn, pod *corev1.Pod) *corev1.Pod {
	if pod.DeletionTimestamp != nil && object.PodFinished(pod) {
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
