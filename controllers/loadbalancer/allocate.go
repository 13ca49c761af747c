package loadbalancer

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state"
)

// NoFreeAddress says why a Service gets no address from the pool.
const NoFreeAddress = "no address is free: " +
	"add more addresses to loadBalancer.addresses in mainstay.yaml; those of nodes do not count"

// allocation holds the ports or the address allocated to a Service.
type allocation struct {
	traffic.Balancer
	onNodes  bool     // the Service asks for ports of the nodes, not for an address
	problems []string // one message for each port or address that could not be allocated
}

// allocator tracks which Service owns each port and address.
type allocator struct {
	ranges    []traffic.AddressRange
	ports     map[string]*corev1.Service
	addresses map[netip.Addr]*corev1.Service // a nil value marks a reserved address
}

// allocate returns one allocation per Service. It makes three passes, each in the given order: Services keep their
// previous allocations, then requested addresses are assigned, and finally free ports and addresses are assigned.
// Reserved addresses are never assigned.
func allocate(services []*corev1.Service, ranges []traffic.AddressRange, reserved []netip.Addr) []allocation {
	al := &allocator{ranges: ranges, ports: map[string]*corev1.Service{}, addresses: map[netip.Addr]*corev1.Service{}}
	for _, a := range reserved {
		al.addresses[a] = nil
	}
	allocations := make([]allocation, len(services))
	for _, step := range []func(*corev1.Service, *allocation){al.keepExisting, al.assignRequested, al.assignFree} {
		for i, svc := range services {
			step(svc, &allocations[i])
		}
	}
	return allocations
}

func (al *allocator) onNodes(svc *corev1.Service) bool {
	return traffic.BalancedByNodes(svc, len(al.ranges) > 0)
}

// keepExisting renews a Service's previous allocation, to the extent that its spec still requests it.
func (al *allocator) keepExisting(svc *corev1.Service, alloc *allocation) {
	previous := traffic.BalancerOf(svc)
	if al.onNodes(svc) {
		for i := range svc.Spec.Ports {
			port := traffic.FormatPort(&svc.Spec.Ports[i])
			if slices.Contains(previous.Ports, port) && al.ports[port] == nil && !traffic.IsWithheld(svc) {
				al.ports[port] = svc
			}
		}
		return
	}
	if requested := svc.Spec.LoadBalancerIP; requested == "" || requested == previous.Address {
		al.tryAssign(previous.Address, svc, alloc)
	}
}

// assignRequested gives a Service the address in its spec.loadBalancerIP, or records why it cannot.
func (al *allocator) assignRequested(svc *corev1.Service, alloc *allocation) {
	want := svc.Spec.LoadBalancerIP
	if al.onNodes(svc) || want == "" || alloc.Address != "" || al.tryAssign(want, svc, alloc) {
		return
	}
	why := "is not in loadBalancer.addresses of mainstay.yaml, or belongs to a node"
	if address, err := netip.ParseAddr(want); err == nil && al.addresses[address] != nil {
		why = "is already allocated to Service " + state.KeyOf(al.addresses[address]).String()
	}
	alloc.problems = append(alloc.problems, want+" "+why)
}

// assignFree gives a Service its unclaimed ports, or a free address if it still needs one.
func (al *allocator) assignFree(svc *corev1.Service, alloc *allocation) {
	if !al.onNodes(svc) {
		if alloc.Address == "" && svc.Spec.LoadBalancerIP == "" && !al.assignAnyAddress(svc, alloc) {
			alloc.problems = append(alloc.problems, NoFreeAddress)
		}
		return
	}
	alloc.onNodes = true
	if traffic.IsWithheld(svc) {
		alloc.problems = append(alloc.problems, "the Service is not public, so "+traffic.NotPublished)
		return
	}
	for i := range svc.Spec.Ports {
		port := traffic.FormatPort(&svc.Spec.Ports[i])
		if al.ports[port] == nil {
			al.ports[port] = svc
		}
		if owner := al.ports[port]; owner != svc {
			alloc.problems = append(alloc.problems,
				fmt.Sprintf("port %s on the nodes is already allocated to Service %s", port, state.KeyOf(owner)))
		} else {
			alloc.Ports = append(alloc.Ports, port)
		}
	}
}

// tryAssign assigns an address to a Service if it is free and within the configured ranges, and reports whether it did.
func (al *allocator) tryAssign(text string, svc *corev1.Service, alloc *allocation) bool {
	address, err := netip.ParseAddr(text)
	if err != nil || !slices.ContainsFunc(al.ranges, func(r traffic.AddressRange) bool { return r.Contains(address) }) {
		return false
	}
	if _, taken := al.addresses[address]; taken {
		return false
	}
	al.addresses[address] = svc
	alloc.Address = address.String()
	return true
}

// assignAnyAddress assigns the first free address to a Service. The search starts at a hash of the Service's name, so a
// rebuilt cluster usually picks the same address.
func (al *allocator) assignAnyAddress(svc *corev1.Service, alloc *allocation) bool {
	size := uint64(0)
	for _, r := range al.ranges {
		size += sizeOf(r)
	}
	h := fnv.New64a()
	h.Write([]byte(state.KeyOf(svc).String()))
	start := h.Sum64() % size
	for i := range size {
		address := al.addressAt((start + i) % size)
		if isHostAddress(address) && al.tryAssign(address.String(), svc, alloc) {
			return true
		}
	}
	return false
}

// addressAt returns the address at an index into the concatenated ranges.
func (al *allocator) addressAt(index uint64) netip.Addr {
	for _, r := range al.ranges {
		if size := sizeOf(r); index >= size {
			index -= size
			continue
		}
		return fromUint32(toUint32(r.First) + uint32(index))
	}
	panic("loadbalancer: address index out of range")
}

// isHostAddress reports whether the address is safe to assign: many devices treat .0 and .255 as network and broadcast
// addresses.
func isHostAddress(a netip.Addr) bool { return a.As4()[3] != 0 && a.As4()[3] != 255 }

func sizeOf(r traffic.AddressRange) uint64 { return uint64(toUint32(r.Last)-toUint32(r.First)) + 1 }

func toUint32(a netip.Addr) uint32 {
	raw := a.As4()
	return binary.BigEndian.Uint32(raw[:])
}

func fromUint32(number uint32) netip.Addr {
	return netip.AddrFrom4([4]byte(binary.BigEndian.AppendUint32(nil, number)))
}
