package podcontrol

import (
	"maps"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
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

// NeedsPrePull reports whether a Pod may be evicted only once the next node has its images. One that is already waiting
// goes on waiting if it becomes unhealthy, as when its agent restarts: its successor could not start either.
func NeedsPrePull(pod *corev1.Pod) bool {
	return MayWork(pod) || Active(pod) && pod.Annotations[object.SuccessorNodeAnnotation] != ""
}

// PrePullForSuccessor asks a node to pull the images of a Pod's successor. It describes the images that are still
// missing. If it returns "", the Pod may be evicted: call ExpectSuccessor when it is.
func PrePullForSuccessor(tx *state.Txn, pod *corev1.Pod, node string, now time.Time) (missing string) {
	if !NeedsPrePull(pod) {
		return ""
	}
	missing = MissingSuccessorImages(tx, pod, node)
	if missing != "" {
		SetSuccessorNode(tx, pod, node, now)
	}
	return missing
}

// MissingSuccessorImages describes the images that a node lacks for a Pod's successor; "" if there are none.
func MissingSuccessorImages(r state.Reader, pod *corev1.Pod, nodeName string) string {
	node, ok := state.Get[*corev1.Node](r, state.Key{Name: nodeName})
	if !ok {
		return ""
	}
	var images []string
	for _, spec := range SuccessorSpecs(r, pod) {
		images = append(images, RequiredImages(node, spec)...)
	}
	slices.Sort(images)
	return MissingImages(r, map[string]bool{nodeName: true}, slices.Compact(images))
}

// RequiredImages returns the images that a Pod needs on a node. It omits those that are never pulled if the node has
// too many images to list them all.
func RequiredImages(node *corev1.Node, spec *corev1.PodSpec) []string {
	if len(node.Status.Images) >= object.MaxListedImages {
		return object.PodImages(spec)
	}
	return append(object.PodImages(spec), object.NeverPulledImages(spec)...)
}

// SuccessorSpecs returns the specs that the successor of an evicted Pod may have. During a rollout, that depends on how
// far the rollout has come by then.
func SuccessorSpecs(r state.Reader, pod *corev1.Pod) []*corev1.PodSpec {
	_, isReplaced := object.ReplacementImages(pod)
	isUnchanged := tables.IsDeclared(r, pod) && !isReplaced
	declared := tables.ReplacementSpec(r, pod)
	_, top := tables.Owners(r, pod)
	switch {
	case declared == nil || isUnchanged || keepsTemplate(top, pod):
		return []*corev1.PodSpec{&pod.Spec}
	case top == nil: // Nothing can create the Pod again as it is.
		return []*corev1.PodSpec{declared}
	}
	return []*corev1.PodSpec{&pod.Spec, declared}
}

// keepsTemplate reports whether a workload replaces an evicted Pod from the same template, even if it has a newer one.
func keepsTemplate(workload object.Object, pod *corev1.Pod) bool {
	switch w := workload.(type) {
	case *appsv1.Deployment:
		return w.Spec.Paused || w.Spec.Strategy.Type != appsv1.RecreateDeploymentStrategyType
	case *appsv1.StatefulSet:
		_, ordinal, _ := object.SplitOrdinal(pod.Name)
		isRolling := w.Spec.UpdateStrategy.Type != appsv1.OnDeleteStatefulSetStrategyType
		return isRolling && ordinal-object.FirstOrdinal(w) < int(object.Partition(w))
	}
	return object.IsJobPod(pod)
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
