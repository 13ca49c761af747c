package netpolicy

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
)

// hasOwnAddress reports whether the Pod has an address of its own now. A terminated Pod has none, and a hostNetwork Pod
// shares its node's address.
func hasOwnAddress(pod *corev1.Pod) bool {
	return !podstatus.PodFinished(pod) && !pod.Spec.HostNetwork &&
		(pod.Status.PodIP != "" || len(pod.Status.PodIPs) > 0)
}

func podIPs(pod *corev1.Pod) []string {
	if len(pod.Status.PodIPs) == 0 {
		return []string{pod.Status.PodIP}
	}
	out := make([]string, 0, len(pod.Status.PodIPs))
	for _, ip := range pod.Status.PodIPs {
		out = append(out, ip.IP)
	}
	return out
}

// isIrrelevantChange reports whether a change of a Pod is irrelevant to policies. Most changes are: they only touch
// conditions or container states.
func isIrrelevantChange(old, cur *corev1.Pod) bool {
	if old == nil || cur == nil || old.UID != cur.UID || hasOwnAddress(old) != hasOwnAddress(cur) {
		return false
	}
	return !hasOwnAddress(cur) || maps.Equal(old.Labels, cur.Labels) && slices.Equal(podIPs(old), podIPs(cur))
}

func (v resolver) labelsOfNamespace(name string) labels.Set {
	ns, _ := state.Get[*corev1.Namespace](v, state.Key{Name: name})
	return namespaceLabels(name, ns)
}

// namespaceLabels returns a Namespace's labels, including the name label that Kubernetes adds. ns may be nil.
func namespaceLabels(name string, ns *corev1.Namespace) labels.Set {
	if ns != nil && ns.Labels[corev1.LabelMetadataName] == name {
		return ns.Labels
	}
	all := labels.Set{}
	if ns != nil {
		maps.Copy(all, ns.Labels)
	}
	all[corev1.LabelMetadataName] = name
	return all
}
