package composeview

import (
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// PublishedPorts returns the ports that a container publishes on its node.
func PublishedPorts(c *corev1.Container) (ports []string) {
	for _, port := range c.Ports {
		if port.HostPort != 0 {
			ports = append(ports, PortText(port))
		}
	}
	return ports
}

// PortText formats a port in Compose's short syntax.
func PortText(p corev1.ContainerPort) string {
	text := strings.TrimPrefix(fmt.Sprintf("%s:%d:%d", p.HostIP, p.HostPort, p.ContainerPort), ":")
	if p.Protocol == corev1.ProtocolUDP {
		text += "/udp"
	}
	return text
}
