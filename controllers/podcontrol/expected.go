package podcontrol

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// GroupOf identifies the Pods that are interchangeable with a Pod, including its successor.
func GroupOf(pod *corev1.Pod) state.Key {
	_, inStatefulSet := pod.Labels[appsv1.StatefulSetPodNameLabel]
	if pod.GenerateName == "" || inStatefulSet {
		return state.KeyOf(pod)
	}
	return state.Key{Namespace: pod.Namespace, Name: pod.GenerateName}
}

// groupHash is the same for all ReplicaSets of a Deployment, because a successor may have a newer template.
func groupHash(pod *corev1.Pod) string {
	group := strings.TrimSuffix(GroupOf(pod).String(), pod.Labels[appsv1.DefaultDeploymentUniqueLabelKey]+"-")
	return fmt.Sprintf("%.8x", sha256.Sum256([]byte(group)))
}

// ExpectSuccessor records that a node has the images for the successor of a Pod that is being evicted. The
// scheduler prefers that node to one that would have to pull them.
func ExpectSuccessor(tx *state.Txn, pod *corev1.Pod, nodeName string, now time.Time) {
	node, ok := state.Get[*corev1.Node](tx, state.Key{Name: nodeName})
	if !ok || !CanPrePull(node) || !NeedsPrePull(pod) {
		return
	}
	grace := time.Duration(ptr.Deref(pod.Spec.TerminationGracePeriodSeconds, 0)) * time.Second
	entry := object.ExpectedPod{Group: groupHash(pod), Expiry: metav1.NewTime(now.Add(grace + successorTimeout))}
	setExpectedPods(tx, nodeName, append(expectedPods(tx, nodeName), entry))
}

// ExpectInPlace is like ExpectSuccessor for a Pod that a rollout stops first. Only its own node has pulled the new
// images. It does nothing if there is no other node, or if the new template may prefer one.
func ExpectInPlace(tx *state.Txn, pod *corev1.Pod, next *corev1.PodSpec, now time.Time) {
	if state.Len[*corev1.Node](tx) > 1 && apiequality.Semantic.DeepEqual(pod.Spec.Affinity, next.Affinity) {
		ExpectSuccessor(tx, pod, pod.Spec.NodeName, now)
	}
}

// IsExpected reports whether a node expects a Pod as the successor of an evicted one.
func IsExpected(r state.Reader, pod *corev1.Pod, node string) bool {
	return indexOfExpected(expectedPods(r, node), pod) >= 0
}

// StopExpecting undoes one call of ExpectSuccessor, once the successor has a node.
func StopExpecting(tx *state.Txn, successor *corev1.Pod, node string) {
	expected := expectedPods(tx, node)
	if i := indexOfExpected(expected, successor); i >= 0 {
		setExpectedPods(tx, node, slices.Delete(expected, i, i+1))
	}
}

func indexOfExpected(expected []object.ExpectedPod, pod *corev1.Pod) int {
	group := groupHash(pod)
	return slices.IndexFunc(expected, func(e object.ExpectedPod) bool { return e.Group == group })
}

// expireExpectedPods forgets the successors that have not come. It returns when the next one expires, or 0.
func expireExpectedPods(tx *state.Txn, node string, now time.Time) (next time.Duration) {
	all := expectedPods(tx, node)
	var remaining []object.ExpectedPod
	for _, e := range all {
		if e.Expiry.After(now) {
			remaining = append(remaining, e)
			next = engine.Sooner(next, e.Expiry.Sub(now))
		}
	}
	if len(remaining) < len(all) {
		setExpectedPods(tx, node, remaining)
	}
	return next
}

func expectedPods(r state.Reader, nodeName string) []object.ExpectedPod {
	node, ok := state.Get[*corev1.Node](r, state.Key{Name: nodeName})
	if !ok {
		return nil
	}
	return object.ExpectedPodsRecord.OrZero(node)
}

func setExpectedPods(tx *state.Txn, nodeName string, expected []object.ExpectedPod) {
	state.Edit(tx, state.Key{Name: nodeName}, func(node *corev1.Node) {
		object.ExpectedPodsRecord.Delete(node)
		if len(expected) > 0 {
			object.ExpectedPodsRecord.Set(node, expected)
		}
	})
}
