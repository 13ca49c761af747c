package convert

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

const (
	// maxPublishedPorts limits the ports of one service. Each is an entry in the Pod, and in the node's firewall.
	maxPublishedPorts = 1024
	// firstDynamicPort and dynamicPorts are IANA's range for ports that nobody has asked for by number.
	firstDynamicPort, dynamicPorts = 49152, 16384
)

// The host addresses that stand for all addresses of one family. With "", a port is open for both.
const allIPv4, allIPv6 = "0.0.0.0", "::"

// portSpec renames the type, which has a field of its own name.
type portSpec = corev1.ContainerPort

// publishedPort is a port of the nodes that leads to a service.
type publishedPort struct {
	portSpec
	key        project.Key
	isBalanced bool // several Pods may share it
}

// portBuilder converts the ports of a service.
type portBuilder struct {
	*report
	*output
	*service
	ipv6 bool // the cluster accepts IPv6 clients
}

// addPorts converts ports and expose. It returns the ports of the container that any Pod may reach.
func (b portBuilder) addPorts(networks []network) []networkingv1.NetworkPolicyPort {
	var ports []publishedPort
	switch key := b.key.Child("ports"); {
	case len(b.Ports) == 0:
	case b.NetworkMode == modeHost:
		b.note(object.CodeNoEffect, key, "has no effect with network_mode: host, where every port is open")
	case isInternal(b.service, networks):
		b.note(object.CodeNoEffect, key, "has no effect, as in Compose: the service has no network to the outside")
	case len(b.Ports) > maxPublishedPorts:
		const text = "publishes %d ports, but the limit is %d: use a smaller range, or network_mode: host"
		b.refuse(object.CodeLimitExceeded, key, text, len(b.Ports), maxPublishedPorts)
	default:
		ports = b.publishedPorts()
		b.publish(ports)
	}
	addExposedPorts(b.service)
	return openPorts(ports)
}

// publishedPorts returns the ports of a service without duplicates, in the order of their numbers.
func (b portBuilder) publishedPorts() (ports []publishedPort) {
	seen := map[corev1.ContainerPort]bool{}
	isShared := needsBalancer(b.service)
	for i, config := range b.Ports {
		p := publishedPort{key: b.key.Child("ports", i), isBalanced: isShared && config.Mode != modeHost}
		p, ok := b.parsePort(p, config)
		if !ok {
			continue
		}
		for _, p.HostPort = range b.hostPortsOf(p, config.Published) {
			if !seen[p.portSpec] && len(ports) < maxPublishedPorts {
				seen[p.portSpec], ports = true, append(ports, p)
			}
		}
	}
	ports = mergeFamilies(ports)
	slices.SortStableFunc(ports, func(a, b publishedPort) int {
		return cmp.Or(cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.ContainerPort, b.ContainerPort))
	})
	return ports
}

// mergeFamilies replaces the entries that together open a port for IPv4 and IPv6 by one.
func mergeFamilies(ports []publishedPort) (merged []publishedPort) {
	has := map[portSpec]bool{}
	for _, p := range ports {
		has[p.portSpec] = true
	}
	seen := map[portSpec]bool{}
	for _, p := range ports {
		isForBoth := has[p.at("")] || has[p.at(allIPv4)] && has[p.at(allIPv6)]
		if isForBoth && (p.HostIP == allIPv4 || p.HostIP == allIPv6) {
			p.HostIP = ""
		}
		if !seen[p.portSpec] {
			seen[p.portSpec] = true
			merged = append(merged, p)
		}
	}
	return merged
}

// at returns the same port at another host address.
func (p publishedPort) at(hostIP string) portSpec {
	p.HostIP = hostIP
	return p.portSpec
}

// parsePort sets all of p but its HostPort. If ok is false, it has reported why the port is not published.
func (b portBuilder) parsePort(p publishedPort, config types.ServicePortConfig) (_ publishedPort, ok bool) {
	key := p.key
	p.ContainerPort = int32(config.Target)
	p.Protocol = corev1.Protocol(strings.ToUpper(cmp.Or(config.Protocol, "tcp")))
	address, err := netip.ParseAddr(strings.Trim(cmp.Or(config.HostIP, "0.0.0.0"), "[]"))
	switch {
	case p.Protocol != corev1.ProtocolTCP && p.Protocol != corev1.ProtocolUDP:
		b.refuse(object.CodeUnsupportedValue, key, "only tcp and udp can be published: use network_mode: host")
	case err != nil:
		b.refuse(object.CodeInvalidValue, key, "the host's address must be an IP address")
	case !address.Is4() && !b.ipv6:
		b.note(object.CodeNoEffect, key, "is not published: set spec.network.ipv6 in %s", source.ClusterFile)
	case config.HostIP == "" || address.IsUnspecified() && !b.ipv6:
		return p, true
	case p.isBalanced && !address.IsUnspecified():
		const text = "a port on one address leads to one container: remove the address, or use one replica"
		b.refuse(object.CodeUnsupportedValue, key, text)
	default:
		p.HostIP = address.String()
		return p, true
	}
	return p, false
}

// needsBalancer reports whether two containers of a service may run on one node. A port on one address takes
// precedence over the update order.
func needsBalancer(s *service) bool {
	// A claim rules it out even if it allows overlap, so that the port stays on the volume's node and on 127.0.0.1.
	startsFirst := s.updateConfig().Order == startFirst && !s.pod.isSingleWriter() && !s.pod.hasClaim()
	hasAddress := func(p types.ServicePortConfig) bool {
		address, err := netip.ParseAddr(p.HostIP)
		return err == nil && !address.IsUnspecified()
	}
	return s.GetScale() > 1 || startsFirst && !slices.ContainsFunc(s.Ports, hasAddress)
}

// hostPortsOf returns the numbers that published stands for. Of a range, each replica gets one.
func (b portBuilder) hostPortsOf(p publishedPort, published string) (numbers []int32) {
	if published == "" || published == "0" {
		number := b.dynamicPort(p)
		b.note(object.CodeSubstituted, b.key.Child("ports"), "ports without a number on the host get fixed ones: "+
			"%d is published as %d", p.ContainerPort, number)
		return []int32{number}
	}
	from, to, isRange := strings.Cut(published, "-")
	if !isRange {
		to = from
	}
	first, firstErr := strconv.ParseUint(from, 10, 16)
	last, lastErr := strconv.ParseUint(to, 10, 16)
	if firstErr != nil || lastErr != nil || first == 0 || last < first {
		b.refuse(object.CodeInvalidValue, p.key, "the published port must be a number up to 65535, or a range")
		return nil
	}
	numbers = []int32{int32(first)}
	for number := first + 1; p.isBalanced && number <= last && len(numbers) < b.GetScale(); number++ {
		numbers = append(numbers, int32(number))
	}
	return numbers
}

// dynamicPort chooses a host port. It is the same in every commit, and differs for a service's ports up to 16384 apart.
func (b portBuilder) dynamicPort(p publishedPort) int32 {
	hash := fnv.New32a()
	hash.Write([]byte(b.project.Name + "/" + b.Name))
	return firstDynamicPort + (int32(hash.Sum32()%dynamicPorts)+p.ContainerPort)%dynamicPorts
}

// publish turns ports into host ports, or into LoadBalancers on the nodes.
func (b portBuilder) publish(ports []publishedPort) {
	balanced := map[string][]publishedPort{} // by host address
	for _, p := range ports {
		if p.isBalanced {
			balanced[p.HostIP] = append(balanced[p.HostIP], p)
			continue
		}
		b.origins[fmt.Sprintf("ports[%d]", len(b.container.Ports))] = p.key
		b.container.Ports = append(b.container.Ports, p.portSpec)
	}
	if len(balanced) == 0 {
		return
	}
	b.addBalancer("-ports", balanced[""])
	b.addBalancer("-ports-ipv4", balanced[allIPv4], allIPv4+"/0")
	b.addBalancer("-ports-ipv6", balanced[allIPv6], allIPv6+"/0")
	const text = "several containers share these ports, so they are open on the addresses of all nodes, " +
		"but not on 127.0.0.1"
	b.note(object.CodeSubstituted, b.key.Child("ports"), text)
}

// addBalancer adds a LoadBalancer for ports, if there are any. suffix ends its name.
func (b portBuilder) addBalancer(suffix string, ports []publishedPort, sourceRanges ...string) {
	if len(ports) == 0 {
		return
	}
	svc := &corev1.Service{ObjectMeta: b.ownedBy(b.service, objectName(b.name+suffix))}
	origins := map[string]project.Key{"": b.key.Child("ports")}
	for i, p := range ports {
		origins[fmt.Sprintf("spec.ports[%d]", i)] = p.key
		svc.Spec.Ports = append(svc.Spec.Ports, corev1.ServicePort{
			Name:       fmt.Sprintf("%s-%d", strings.ToLower(string(p.Protocol)), p.HostPort),
			Protocol:   p.Protocol,
			Port:       p.HostPort,
			TargetPort: intstr.FromInt32(p.ContainerPort),
		})
	}
	svc.Spec.Type, svc.Spec.Selector = corev1.ServiceTypeLoadBalancer, b.selector(b.service)
	svc.Spec.LoadBalancerClass, svc.Spec.AllocateLoadBalancerNodePorts = new(traffic.BalancerOnNodes), new(false)
	svc.Spec.LoadBalancerSourceRanges = sourceRanges
	b.add(svc, origins[""]).Origins = origins
}

// addExposedPorts lists the single ports of expose in the container. As in Compose, that is only a description.
func addExposedPorts(s *service) {
	if s.NetworkMode == modeHost {
		return // there, a listed port would be reserved on the node
	}
	for i, text := range s.Expose {
		digits, protocol, _ := strings.Cut(text, "/")
		number, err := strconv.ParseUint(digits, 10, 16)
		port := corev1.ContainerPort{ContainerPort: int32(number), Protocol: corev1.ProtocolTCP}
		if strings.EqualFold(protocol, "udp") {
			port.Protocol = corev1.ProtocolUDP
		}
		isListed := slices.ContainsFunc(s.container.Ports, func(p corev1.ContainerPort) bool {
			return p.ContainerPort == port.ContainerPort && p.Protocol == port.Protocol
		})
		if err == nil && number > 0 && !isListed {
			s.origins[fmt.Sprintf("ports[%d]", len(s.container.Ports))] = s.key.Child("expose", i)
			s.container.Ports = append(s.container.Ports, port)
		}
	}
}

// openPorts returns the container's side of sorted ports, as ranges. It omits ports on loopback, which stay private.
func openPorts(ports []publishedPort) (open []networkingv1.NetworkPolicyPort) {
	var end int32
	for _, p := range ports {
		if address, err := netip.ParseAddr(p.HostIP); err == nil && address.IsLoopback() {
			continue
		}
		number, last := p.ContainerPort, len(open)-1
		switch {
		case last < 0 || *open[last].Protocol != p.Protocol || number > end+1:
			port := intstr.FromInt32(number)
			open = append(open, networkingv1.NetworkPolicyPort{Protocol: &p.Protocol, Port: &port})
		case number > end:
			open[last].EndPort = &number
		}
		end = number
	}
	return open
}
