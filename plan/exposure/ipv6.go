package exposure

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/hostport"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// maxListedPorts bounds the ports that one note names. A Compose service may publish a range of a thousand.
const maxListedPorts = 10

// ipv6Notes returns a note for each object with ports that other hosts can newly reach, if a commit turns IPv6 on.
func ipv6Notes(desired []plan.Desired, r state.Reader) (notes []object.Problem) {
	cluster := plan.DesiredCluster(desired)
	if !cluster.Network().IPv6 || tables.Cluster(r).Network().IPv6 {
		return nil
	}
	for i := range desired {
		d := &desired[i]
		ports := ipv6HostPorts(d.Object)
		if svc, ok := d.Object.(*corev1.Service); ok {
			ports = ipv6ServicePorts(svc, cluster)
		}
		if len(ports) > 0 {
			text := "will accept IPv6 clients at " + listPorts(d, ports) +
				": check the nodes' firewalls for IPv6, and that the Pods do not trust private addresses, " +
				"by which they see these clients"
			notes = append(notes, exposureNote(d, text))
		}
	}
	return notes
}

func listPorts(d *plan.Desired, ports []string) string {
	switch {
	case len(d.Encrypted) > 0:
		return "its ports"
	case len(ports) > maxListedPorts:
		return fmt.Sprintf("%s and %d more", strings.Join(ports[:maxListedPorts], ", "), len(ports)-maxListedPorts)
	}
	return strings.Join(ports, ", ")
}

func ipv6HostPorts(obj object.Object) (ports []string) {
	spec, _ := object.PodSpec(obj)
	if spec == nil || spec.HostNetwork {
		return nil
	}
	for c := range podspec.Containers(spec) {
		for _, p := range c.Ports {
			address, _ := netip.ParseAddr(p.HostIP) // zero for all addresses
			if hostport.AcceptsIPv6(p) && !address.IsLoopback() {
				ports = append(ports, traffic.FormatPort(&corev1.ServicePort{Port: p.HostPort, Protocol: p.Protocol}))
			}
		}
	}
	return ports
}

func ipv6ServicePorts(svc *corev1.Service, cluster *object.Cluster) (ports []string) {
	hasPool := cluster.Spec.LoadBalancer != nil && len(cluster.Spec.LoadBalancer.Addresses) > 0
	isOnNodes := svc.Spec.Type == corev1.ServiceTypeLoadBalancer && traffic.BalancedByNodes(svc, hasPool)
	isOpen := isOnNodes && !traffic.IsWithheld(svc) && len(traffic.IPv6SourceRanges(svc)) > 0
	for _, p := range svc.Spec.Ports {
		if isOpen {
			ports = append(ports, traffic.FormatPort(&p))
		}
		if p.NodePort != 0 {
			ports = append(ports, traffic.FormatPort(&corev1.ServicePort{Port: p.NodePort, Protocol: p.Protocol}))
		}
	}
	lacksNodePort := func(p corev1.ServicePort) bool { return p.NodePort == 0 }
	if getsNodePorts(svc) && slices.ContainsFunc(svc.Spec.Ports, lacksNodePort) {
		ports = append(ports, "its automatic node ports")
	}
	return ports
}

// getsNodePorts reports whether the cluster chooses the node ports that a Service does not declare.
func getsNodePorts(svc *corev1.Service) bool {
	if svc.Spec.Type != corev1.ServiceTypeLoadBalancer {
		return svc.Spec.Type == corev1.ServiceTypeNodePort
	}
	allocates := svc.Spec.AllocateLoadBalancerNodePorts
	return !traffic.IsInternalBalancer(svc) && (allocates == nil || *allocates)
}
