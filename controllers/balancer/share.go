package balancer

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// grant holds the ports or the address allocated to a Service.
type grant struct {
	object.Balancer
	onNodes bool     // the Service asks for ports of the nodes, not for an address
	lacks   []string // one message for each port or address that could not be allocated
}

// allocator tracks which Service owns each port and address.
type allocator struct {
	ranges    []object.AddressRange
	ports     map[string]*corev1.Service
	addresses map[netip.Addr]*corev1.Service // a nil value marks a reserved address
}

// allocate returns one grant per Service. It makes three passes, each in the given order: Services keep their previous
// allocations, then requested addresses are assigned, then free ports and addresses. Reserved addresses are never
// assigned.
func allocate(services []*corev1.Service, ranges []object.AddressRange, reserved []netip.Addr) []grant {
	al := &allocator{ranges: ranges, ports: map[string]*corev1.Service{}, addresses: map[netip.Addr]*corev1.Service{}}
	for _, a := range reserved {
		al.addresses[a] = nil
	}
	grants := make([]grant, len(services))
	for _, step := range []func(*corev1.Service, *grant){al.keep, al.assignRequested, al.assignFree} {
		for i, svc := range services {
			step(svc, &grants[i])
		}
	}
	return grants
}

func (al *allocator) onNodes(svc *corev1.Service) bool {
	return object.BalancedByNodes(svc, len(al.ranges) > 0)
}

// keep renews a Service's previous allocation, as far as its spec still asks for it.
func (al *allocator) keep(svc *corev1.Service, g *grant) {
	had := object.BalancerOf(svc)
	if al.onNodes(svc) {
		for i := range svc.Spec.Ports {
			port := object.PortText(&svc.Spec.Ports[i])
			if slices.Contains(had.Ports, port) && al.ports[port] == nil {
				al.ports[port] = svc
			}
		}
		return
	}
	if asked := svc.Spec.LoadBalancerIP; asked == "" || asked == had.Address {
		al.take(had.Address, svc, g)
	}
}

// assignRequested gives a Service the address in its spec.loadBalancerIP, or records why it cannot.
func (al *allocator) assignRequested(svc *corev1.Service, g *grant) {
	want := svc.Spec.LoadBalancerIP
	if al.onNodes(svc) || want == "" || g.Address != "" || al.take(want, svc, g) {
		return
	}
	why := "is not in loadBalancer.addresses of mainstay.yaml, or belongs to a node"
	if address, err := netip.ParseAddr(want); err == nil && al.addresses[address] != nil {
		why = "belongs to Service " + nameOf(al.addresses[address])
	}
	g.lacks = append(g.lacks, want+" "+why)
}

// assignFree gives a Service its unclaimed ports, or a free address if it still needs one.
func (al *allocator) assignFree(svc *corev1.Service, g *grant) {
	if !al.onNodes(svc) {
		if g.Address == "" && svc.Spec.LoadBalancerIP == "" && !al.takeAny(svc, g) {
			g.lacks = append(g.lacks, "no address is free: add some to loadBalancer.addresses in mainstay.yaml")
		}
		return
	}
	g.onNodes = true
	for i := range svc.Spec.Ports {
		port := object.PortText(&svc.Spec.Ports[i])
		if al.ports[port] == nil {
			al.ports[port] = svc
		}
		if owner := al.ports[port]; owner != svc {
			g.lacks = append(g.lacks, fmt.Sprintf("port %s of the nodes belongs to Service %s", port, nameOf(owner)))
		} else {
			g.Ports = append(g.Ports, port)
		}
	}
}

// take assigns an address to a Service if it is free and within the configured ranges, and reports whether it did.
func (al *allocator) take(text string, svc *corev1.Service, g *grant) bool {
	address, err := netip.ParseAddr(text)
	if err != nil || !slices.ContainsFunc(al.ranges, func(r object.AddressRange) bool { return r.Contains(address) }) {
		return false
	}
	if _, taken := al.addresses[address]; taken {
		return false
	}
	al.addresses[address] = svc
	g.Address = address.String()
	return true
}

// takeAny assigns the first free address to a Service. The search starts at a hash of the Service's name, so a rebuilt
// cluster usually picks the same address.
func (al *allocator) takeAny(svc *corev1.Service, g *grant) bool {
	size := uint64(0)
	for _, r := range al.ranges {
		size += sizeOf(r)
	}
	h := fnv.New64a()
	h.Write([]byte(state.KeyOf(svc).String()))
	start := h.Sum64() % size
	for i := range size {
		if address := al.at((start + i) % size); isUsual(address) && al.take(address.String(), svc, g) {
			return true
		}
	}
	return false
}

// at returns the address at an index into the concatenated ranges.
func (al *allocator) at(number uint64) netip.Addr {
	for _, r := range al.ranges {
		if size := sizeOf(r); number >= size {
			number -= size
			continue
		}
		return addressOf(numberOf(r.First) + uint32(number))
	}
	panic("balancer: more addresses than the ranges have")
}

// isUsual reports whether every device accepts the address: in many networks, .0 and .255 mean the network itself.
func isUsual(a netip.Addr) bool { return a.As4()[3] != 0 && a.As4()[3] != 255 }

func sizeOf(r object.AddressRange) uint64 { return uint64(numberOf(r.Last)-numberOf(r.First)) + 1 }

func numberOf(a netip.Addr) uint32 {
	raw := a.As4()
	return binary.BigEndian.Uint32(raw[:])
}

func addressOf(number uint32) netip.Addr {
	return netip.AddrFrom4([4]byte(binary.BigEndian.AppendUint32(nil, number)))
}

func nameOf(svc *corev1.Service) string { return svc.Namespace + "/" + svc.Name }
