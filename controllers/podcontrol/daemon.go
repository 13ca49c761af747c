package podcontrol

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/klog/v2"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/state"
)

// Eligibility says whether a node may run a DaemonSet's Pod.
type Eligibility int

// The eligibilities.
const (
	NodeExcluded Eligibility = iota // the template does not select the node, so Pods must stop
	NodeTainted                     // a taint keeps new Pods away; draining the node is left to package nodelifecycle
	NodeEligible                    // the node should run a Pod
)

// Placement decides which nodes a DaemonSet's template allows.
type Placement struct {
	nodeName    string
	required    nodeaffinity.RequiredNodeAffinity
	tolerations []corev1.Toleration
}

// PlacementOf returns the Placement of a Pod spec that has passed admission.
func PlacementOf(spec *corev1.PodSpec) Placement {
	return Placement{
		nodeName:    spec.NodeName,
		required:    nodeaffinity.GetRequiredNodeAffinity(&corev1.Pod{Spec: *spec}),
		tolerations: DaemonTolerations(spec),
	}
}

// EligibilityOf returns the eligibility of a node, assuming that it is Ready.
func (p *Placement) EligibilityOf(node *corev1.Node) Eligibility {
	if p.nodeName != "" && p.nodeName != node.Name {
		return NodeExcluded
	}
	if match, err := p.required.Match(node); err != nil || !match {
		return NodeExcluded
	}
	for i := range node.Spec.Taints {
		if p.blockedByTaint(&node.Spec.Taints[i]) {
			return NodeTainted
		}
	}
	return NodeEligible
}

// blockedByTaint reports whether a taint keeps new Pods away. A toleration with tolerationSeconds does not help, since
// each new Pod would be evicted again. Taints that only mirror the Ready condition are ignored.
func (p *Placement) blockedByTaint(taint *corev1.Taint) bool {
	if IsReadinessTaint(taint) || taint.Effect == corev1.TaintEffectPreferNoSchedule {
		return false
	}
	for i := range p.tolerations {
		if t := &p.tolerations[i]; t.ToleratesTaint(klog.Background(), taint, false) {
			return t.TolerationSeconds != nil
		}
	}
	return true
}

// DaemonTolerations returns a template's tolerations plus those that every daemon Pod gets, as in Kubernetes. They keep
// the Pod on an unreachable node, and let it start on a node that is cordoned or short of resources.
func DaemonTolerations(spec *corev1.PodSpec) []corev1.Toleration {
	all := slices.Clone(spec.Tolerations)
	add := func(key string, effect corev1.TaintEffect) {
		t := corev1.Toleration{Key: key, Operator: corev1.TolerationOpExists, Effect: effect}
		if i := slices.IndexFunc(all, func(own corev1.Toleration) bool { return t.MatchToleration(&own) }); i >= 0 {
			all[i] = t // drops any tolerationSeconds
			return
		}
		all = append(all, t)
	}
	add(corev1.TaintNodeNotReady, corev1.TaintEffectNoExecute)
	add(corev1.TaintNodeUnreachable, corev1.TaintEffectNoExecute)
	add(corev1.TaintNodeDiskPressure, corev1.TaintEffectNoSchedule)
	add(corev1.TaintNodeMemoryPressure, corev1.TaintEffectNoSchedule)
	add(corev1.TaintNodePIDPressure, corev1.TaintEffectNoSchedule)
	add(corev1.TaintNodeUnschedulable, corev1.TaintEffectNoSchedule)
	if spec.HostNetwork {
		add(corev1.TaintNodeNetworkUnavailable, corev1.TaintEffectNoSchedule)
	}
	return all
}

// SamplePod returns a Pod of a DaemonSet as admission would change it. A RuntimeClass adds a node selector and
// tolerations.
func SamplePod(r state.Reader, set *appsv1.DaemonSet) *corev1.Pod {
	sample := &corev1.Pod{Spec: set.Spec.Template.Spec}
	sample.Namespace = set.Namespace
	admission.AdmitPod(r, sample)
	return sample
}
