package service

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"iter"
	"net/netip"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state"
)

// Kubernetes' range of node ports.
const (
	firstPort = 30000
	portCount = 32767 - firstPort + 1
)

// reservedAddresses is how many addresses at the start of the range are reserved for Services that declare their own
// cluster IP, such as DNS at .10.
const reservedAddresses = 16

var (
	errNoAddress = errors.New("no cluster IP is available: enlarge serviceCIDR in mainstay.yaml")
	errNoPort    = errors.New("no node port between 30000 and 32767 is available: remove a Service of type NodePort")
)

// nodePort is a node port. The same number can be used for TCP and for UDP.
type nodePort struct {
	protocol corev1.Protocol
	number   int32
}

// allocations holds the addresses and node ports of all Services, whether allocated or declared in the repository.
type allocations struct {
	addresses map[netip.Addr]bool
	ports     map[nodePort]bool
}

func allocationsOf(services iter.Seq[*corev1.Service]) *allocations {
	a := &allocations{addresses: map[netip.Addr]bool{}, ports: map[nodePort]bool{}}
	for svc := range services {
		if addr, err := netip.ParseAddr(svc.Spec.ClusterIP); err == nil {
			a.addresses[addr] = true
		}
		for _, p := range svc.Spec.Ports {
			if p.NodePort != 0 && hasNodePorts(&svc.Spec) {
				a.ports[nodePort{p.Protocol, p.NodePort}] = true
			}
		}
	}
	return a
}

// fullyAllocated reports whether a Service has exactly the cluster IP and node ports that its type needs.
func fullyAllocated(svc *corev1.Service) bool {
	spec := &svc.Spec
	if spec.Type == corev1.ServiceTypeExternalName {
		return spec.ClusterIP == "" && len(spec.ClusterIPs) == 0 && nodePortsAllocated(svc)
	}
	return spec.ClusterIP != "" && len(spec.ClusterIPs) > 0 && spec.ClusterIPs[0] == spec.ClusterIP &&
		len(spec.IPFamilies) > 0 && spec.IPFamilyPolicy != nil && nodePortsAllocated(svc)
}

func nodePortsAllocated(svc *corev1.Service) bool {
	spec := &svc.Spec
	if hasNodePorts(spec) && traffic.IsInternalBalancer(svc) {
		return true // it gets no automatic ones
	}
	for _, p := range spec.Ports {
		if (p.NodePort != 0) != hasNodePorts(spec) {
			return false
		}
	}
	return true
}

func hasNodePorts(spec *corev1.ServiceSpec) bool {
	switch spec.Type {
	case corev1.ServiceTypeNodePort:
		return true
	case corev1.ServiceTypeLoadBalancer:
		return spec.AllocateLoadBalancerNodePorts == nil || *spec.AllocateLoadBalancerNodePorts
	}
	return false
}

// allocateClusterIP allocates a cluster IP unless the Service has one or is headless (clusterIP: None).
func allocateClusterIP(spec *corev1.ServiceSpec, key state.Key, cidr netip.Prefix, taken *allocations) error {
	if spec.IPFamilyPolicy == nil {
		spec.IPFamilyPolicy = new(corev1.IPFamilyPolicySingleStack)
	}
	if len(spec.IPFamilies) == 0 {
		spec.IPFamilies = []corev1.IPFamily{corev1.IPv4Protocol}
	}
	if spec.ClusterIP == "" {
		addr, ok := taken.nextFreeAddress(cidr, key)
		if !ok {
			return errNoAddress
		}
		spec.ClusterIP = addr.String()
	}
	spec.ClusterIPs = []string{spec.ClusterIP}
	return nil
}

// nextFreeAddress takes the first free address, starting at the one that the key hashes to.
func (a *allocations) nextFreeAddress(cidr netip.Prefix, key state.Key) (netip.Addr, bool) {
	size := uint64(1) << (32 - cidr.Bits())
	if size < 8 {
		return netip.Addr{}, false
	}
	skip := min(reservedAddresses, size/4)
	size -= skip + 1 // The last address is the broadcast address.
	first := binary.BigEndian.Uint32(cidr.Addr().AsSlice()) + uint32(skip)
	start := hash(key.String()) % size
	for i := range size {
		var bytes [4]byte
		binary.BigEndian.PutUint32(bytes[:], first+uint32((start+i)%size))
		addr := netip.AddrFrom4(bytes)
		if !a.addresses[addr] {
			a.addresses[addr] = true
			return addr, true
		}
	}
	return netip.Addr{}, false
}

// allocateNodePorts allocates a node port for every port if the Service's type has them, and removes them otherwise.
func allocateNodePorts(svc *corev1.Service, taken *allocations) error {
	if nodePortsAllocated(svc) {
		return nil
	}
	spec, key := &svc.Spec, state.KeyOf(svc)
	for i := range spec.Ports {
		p := &spec.Ports[i]
		if !hasNodePorts(spec) {
			p.NodePort = 0
			continue
		}
		if p.NodePort != 0 {
			continue
		}
		number, ok := taken.nextFreePort(p.Protocol, hash(fmt.Sprintf("%s:%s/%d", key, p.Protocol, p.Port)))
		if !ok {
			return errNoPort
		}
		p.NodePort = number
	}
	return nil
}

// nextFreePort takes the first free node port, searching from offset start and wrapping around.
func (a *allocations) nextFreePort(protocol corev1.Protocol, start uint64) (int32, bool) {
	for i := range uint64(portCount) {
		p := nodePort{protocol, firstPort + int32((start+i)%portCount)}
		if !a.ports[p] {
			a.ports[p] = true
			return p.number, true
		}
	}
	return 0, false
}

func hash(s string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(s))
	return h.Sum64()
}
