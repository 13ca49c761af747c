// Package admit does what admission plugins do in Kubernetes. It completes new Pods from their ServiceAccount, their
// PriorityClass, their RuntimeClass and their namespace's LimitRanges. It checks LimitRanges and ResourceQuotas against
// whole commits, so it never refuses a single Pod. It is pure and writes nothing. Start at Pod and Check.
package admit

import (
	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/kubectl/pkg/util/qos"

	"github.com/mainstay-cluster/mainstay/state"
)

// Pod completes a new Pod from the accounts, classes and LimitRanges in the store. It changes nothing that the Pod's
// fields point to, so a shallow copy of a shared Pod may be passed.
func Pod(r state.Reader, pod *corev1.Pod) { policyFor(r, pod).Admit(pod) }

// Undo returns a Pod as it was before admission. If admission added nothing, that is pod itself.
func Undo(pod *corev1.Pod) *corev1.Pod {
	added := recorded(pod)
	if _, admitted := pod.Annotations[recordAnnotation]; !admitted && added.empty() {
		return pod
	}
	return added.removeFrom(pod)
}

// Redo gives a Pod that came from Undo what admission once added to live. Like Pod, it accepts a shallow copy.
func Redo(pod, live *corev1.Pod) { recorded(live).missingIn(pod).addTo(pod) }

// Refresh returns an existing Pod as it should be under the classes and LimitRanges in the store, and whether that
// differs from pod. Nobody can delete a Pod by hand, so a Pod that still waits for a node is admitted again. A Pod on a
// node only gets its new priority and its account's pull Secrets, which affect no running container.
func Refresh(r state.Reader, pod *corev1.Pod) (*corev1.Pod, bool) {
	had := recorded(pod)
	bare := had.removeFrom(pod)
	policy := policyFor(r, bare)
	want := had
	if pod.Spec.NodeName == "" {
		want = policy.offer(bare)
	}
	want.Rank = policy.rank(&bare.Spec)
	want.PullSecrets = policy.account(bare).PullSecrets
	if want.Priority == nil && bare.Spec.PriorityClassName != "" {
		want.Rank = had.Rank // the class was removed, and a rollout is about to replace the Pod
	}
	want = want.missingIn(bare)
	if want.empty() && had.empty() || apiequality.Semantic.DeepEqual(want, had) {
		return pod, false
	}
	want.addTo(bare)
	bare.Status.QOSClass = qos.ComputePodQOS(bare)
	return bare, true
}
