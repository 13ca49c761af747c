package podcontrol

import (
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// successorTimeout is how long a node prepares for a successor after the last request. So a controller that has
	// lost interest need not clean up.
	successorTimeout = 5 * time.Minute
	// SuccessorRenewalInterval is how often a controller that still waits must repeat its request.
	SuccessorRenewalInterval = successorTimeout / 4
)

// PrePullForSuccessor asks a node to pull the images of a healthy Pod whose successor will run there. It describes the
// images that are still missing. If it returns "", the Pod may be evicted: call ExpectSuccessor when it is.
func PrePullForSuccessor(tx *state.Txn, pod *corev1.Pod, node string, now time.Time) (missing string) {
	if !Healthy(pod) {
		return ""
	}
	missing = MissingImages(tx, map[string]bool{node: true}, object.PodImages(&pod.Spec))
	if missing != "" {
		SetSuccessorNode(tx, pod, node, now)
	}
	return missing
}

// SetSuccessorNode sets a Pod's object.SuccessorNodeAnnotation, or renews it once half of its time has passed.
func SetSuccessorNode(tx *state.Txn, pod *corev1.Pod, node string, now time.Time) {
	isRecent := successorExpiry(pod).Sub(now) > successorTimeout/2
	if pod.Annotations[object.SuccessorNodeAnnotation] == node && isRecent {
		return
	}
	expiry := now.Add(successorTimeout).UTC().Format(time.RFC3339)
	state.Edit(tx, state.KeyOf(pod), func(changed *corev1.Pod) {
		metav1.SetMetaDataAnnotation(&changed.ObjectMeta, object.SuccessorNodeAnnotation, node)
		metav1.SetMetaDataAnnotation(&changed.ObjectMeta, object.SuccessorExpiryAnnotation, expiry)
	})
}

// ExpireSuccessors removes what has expired of a node's successors. It returns when the next one expires, or 0.
func ExpireSuccessors(tx *state.Txn, node string, now time.Time) (next time.Duration) {
	for _, pod := range slices.Collect(state.ListBy(tx, tables.PodsBySuccessorNode, node)) {
		if left := successorExpiry(pod).Sub(now); left > 0 {
			next = engine.Sooner(next, left)
		} else {
			ClearSuccessorNode(tx, pod)
		}
	}
	return engine.Sooner(next, expireExpectedPods(tx, node, now))
}

// successorExpiry returns the zero time if the annotation is missing or invalid.
func successorExpiry(pod *corev1.Pod) time.Time {
	expiry, _ := time.Parse(time.RFC3339, pod.Annotations[object.SuccessorExpiryAnnotation])
	return expiry
}

// ClearSuccessorNode undoes SetSuccessorNode.
func ClearSuccessorNode(tx *state.Txn, pod *corev1.Pod) {
	changed := *pod
	changed.Annotations = maps.Clone(pod.Annotations)
	delete(changed.Annotations, object.SuccessorNodeAnnotation)
	delete(changed.Annotations, object.SuccessorExpiryAnnotation)
	tx.Update(&changed)
}

// DeclaredPod returns the Pod that the template of an existing one would give without an autoscaler. The Pod's
// controller must exist.
func DeclaredPod(r state.Reader, pod *corev1.Pod) *corev1.Pod {
	creator, _ := tables.Owners(r, pod)
	declared := FromTemplate(tables.TemplateOf(r, creator, pod), creator)
	admission.AdmitPod(r, declared)
	return declared
}
