package podcontrol

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Create runs admission on a new Pod and stores the Pod. Admission applies the Pod's classes, the namespace's
// LimitRanges and the recommendation of a VerticalPodAutoscaler. All controllers create Pods through this function. It
// cannot fail, because quotas and limits were checked when the commit was planned.
func Create(tx *state.Txn, pod *corev1.Pod) {
	admission.AdmitPod(tx, pod)
	admission.ApplyRecommendation(tx, pod)
	InheritEncrypted(tx, pod)
	pinImages(tx, pod)
	tx.Create(pod)
}

// pinImages gives a new Pod the images that earlier Pods of its template have run.
func pinImages(r state.Reader, pod *corev1.Pod) {
	creator, top := tables.Owners(r, pod)
	if top == nil {
		return
	}
	source := tables.SourceOf(r, top)
	if source == nil || len(source.Spec.Images) == 0 {
		return // finding the template takes time
	}
	if digests := source.PinnedDigests(tables.TemplateOf(r, creator, pod)); digests != nil {
		object.PinnedDigestsRecord.Set(pod, digests)
	}
}
