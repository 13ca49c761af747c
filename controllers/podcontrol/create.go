package podcontrol

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/state"
)

// Create runs admission on a new Pod and stores the Pod. Admission applies the Pod's classes, the namespace's
// LimitRanges and the recommendation of a VerticalPodAutoscaler. All controllers create Pods through this function. It
// cannot fail, because quotas and limits were checked when the commit was planned.
func Create(tx *state.Txn, pod *corev1.Pod) {
	admission.AdmitPod(tx, pod)
	admission.ApplyRecommendation(tx, pod)
	InheritEncrypted(tx, pod)
	tx.Create(pod)
}
