package admission

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	schedulinghelper "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/klog/v2"
)

// conditionTaintPrefix is the prefix of the taints that reflect node conditions. Those taints are transient, and do not
// remove daemon Pods.
const conditionTaintPrefix = "node.kubernetes.io/"

// countDaemonNodes returns how many of the nodes would run this DaemonSet Pod if all nodes were healthy.
func countDaemonNodes(pod *corev1.Pod, nodes []*corev1.Node) (n int) {
	required := nodeaffinity.GetRequiredNodeAffinity(pod)
	excludes := func(taint corev1.Taint) bool {
		return taint.Effect != corev1.TaintEffectPreferNoSchedule &&
			!strings.HasPrefix(taint.Key, conditionTaintPrefix) &&
			!schedulinghelper.TolerationsTolerateTaint(klog.Background(), pod.Spec.Tolerations, &taint, false)
	}
	for _, node := range nodes {
		if pod.Spec.NodeName != "" && pod.Spec.NodeName != node.Name {
			continue
		}
		if match, err := required.Match(node); err == nil && match && !slices.ContainsFunc(node.Spec.Taints, excludes) {
			n++
		}
	}
	return n
}
