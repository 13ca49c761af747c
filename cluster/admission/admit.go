// Package admission does what admission plugins do in Kubernetes. It sets defaults on new Pods from their
// ServiceAccount, their PriorityClass, their RuntimeClass and their namespace's LimitRanges. It checks LimitRanges and
// ResourceQuotas against whole commits, so it never denies a single Pod. It is pure and writes nothing. Start at
// AdmitPod and Check.
package admission

import (
	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/kubectl/pkg/util/qos"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
)

// AdmitPod sets the defaults of a new Pod from the accounts, classes and LimitRanges in the store. It changes nothing
// that the Pod's fields point to, so a shallow copy of a shared Pod may be passed.
func AdmitPod(r state.Reader, pod *corev1.Pod) { policyFor(r, pod).Admit(pod) }

// Undo returns a Pod as it was before admission. If admission added nothing, it returns pod itself.
func Undo(pod *corev1.Pod) *corev1.Pod {
	pod = WithDeclaredSize(pod)
	added := recordedAdditions(pod)
	if !AdditionsRecord.Has(pod) && added.empty() {
		return pod
	}
	return added.removeFrom(pod)
}

// Redo copies to pod the values that admission added to live. pod must be a result of Undo. Like AdmitPod, it accepts a
// shallow copy.
func Redo(pod, live *corev1.Pod) { recordedAdditions(live).unsetIn(pod).addTo(pod) }

// Readmit applies the store's current classes and LimitRanges to an existing Pod. It returns the result, and whether
// the result differs from pod. Users cannot delete a Pod by hand, so a Pod that is not scheduled yet is admitted again
// in full. A scheduled Pod gets only its new priority and its account's pull Secrets, because those affect no running
// container.
func Readmit(r state.Reader, pod *corev1.Pod) (*corev1.Pod, bool) {
	recorded := recordedAdditions(pod)
	unsized := pod
	if pod.Spec.NodeName == "" {
		unsized = WithDeclaredSize(pod)
	}
	bare := recorded.removeFrom(unsized)
	policy := policyFor(r, bare)
	want := recorded
	if pod.Spec.NodeName == "" {
		want = policy.additionsFor(bare)
	}
	want.PriorityFields = policy.priorityOf(bare)
	want.PullSecrets = policy.accountFields(bare).PullSecrets
	if want.Priority == nil && bare.Spec.PriorityClassName != "" {
		// The class was removed, and a rollout is about to replace the Pod.
		want.PriorityFields = recorded.PriorityFields
	}
	want = want.unsetIn(bare)
	if want.empty() && recorded.empty() || apiequality.Semantic.DeepEqual(want, recorded) {
		return pod, false
	}
	want.addTo(bare)
	if pod.Spec.NodeName != "" {
		bare = podspec.WithSizesOf(bare, pod) // an autoscaler may have replaced the defaults
	} else if unsized != pod {
		ApplyRecommendation(r, bare)
	}
	bare.Status.QOSClass = qos.ComputePodQOS(bare)
	return bare, true
}
