package hostport

import (
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

// IsUsedBy reports whether a Pod has a host port that its node must forward.
func IsUsedBy(pod *corev1.Pod) bool {
	for c := range podspec.Containers(&pod.Spec) {
		if slices.ContainsFunc(c.Ports, isForwarded) {
			return !pod.Spec.HostNetwork
		}
	}
	return false
}

func isForwarded(port corev1.ContainerPort) bool {
	return port.HostPort > 0 && port.Protocol != corev1.ProtocolSCTP
}

// AcceptsIPv4 reports whether a port of a Pod is a host port for IPv4 clients. In a manifest, the hostIP :: includes
// them. In a Compose file it does not, as in Docker.
func AcceptsIPv4(pod *corev1.Pod, port corev1.ContainerPort) bool {
	address, _ := netip.ParseAddr(port.HostIP) // zero for all addresses
	isDualStack := address.IsUnspecified() && pod.Labels[object.ComposeServiceLabel] == ""
	return isForwarded(port) && (!address.Is6() || isDualStack)
}

// AcceptsIPv6 reports whether a port is a host port for IPv6 clients, in a cluster that accepts them.
func AcceptsIPv6(port corev1.ContainerPort) bool {
	address, _ := netip.ParseAddr(port.HostIP)
	return isForwarded(port) && (port.HostIP == "" || address.Is6())
}
