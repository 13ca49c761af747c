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

// podPortNumber returns the number of a Pod's named port. It looks only at containers that run as long as the Pod.
func podPortNumber(pod *corev1.Pod, name string, protocol corev1.Protocol) (int32, bool) {
	for _, c := range pod.Spec.Containers {
		if number, ok := containerPortNumber(c, name, protocol); ok {
			return number, true
		}
	}
	for _, c := range pod.Spec.InitContainers {
		if number, ok := containerPortNumber(c, name, protocol); ok && podstatus.IsSidecar(&c) {
			return number, true
		}
	}
	return 0, false
}

func containerPortNumber(c corev1.Container, name string, protocol corev1.Protocol) (int32, bool) {
	for _, port := range c.Ports {
		if port.Name == name && (port.Protocol == protocol || port.Protocol == "" && protocol == corev1.ProtocolTCP) {
			return port.ContainerPort, true
		}
	}
	return 0, false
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
