package admit

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	schedulinghelper "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/klog/v2"
)

// conditionTaints starts the taints that reflect a node's condition. They come and go, and daemon Pods stay.
const conditionTaints = "node.kubernetes.io/"

// daemonNodes returns on how many of the nodes a DaemonSet with this Pod runs when they are all healthy.
func daemonNodes(pod *corev1.Pod, nodes []*corev1.Node) (n int) {
	required := nodeaffinity.GetRequiredNodeAffinity(pod)
	repels := func(taint corev1.Taint) bool {
		return taint.Effect != corev1.TaintEffectPreferNoSchedule && !strings.HasPrefix(taint.Key, conditionTaints) &&
			!schedulinghelper.TolerationsTolerateTaint(klog.Background(), pod.Spec.Tolerations, &taint, false)
	}
	for _, node := range nodes {
		if pod.Spec.NodeName != "" && pod.Spec.NodeName != node.Name {
			continue
		}
		if match, err := required.Match(node); err == nil && match && !slices.ContainsFunc(node.Spec.Taints, repels) {
			n++
		}
	}
	return n
}
