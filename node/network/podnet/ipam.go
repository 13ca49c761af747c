package podnet

import "net/netip"

// ipAllocator allocates the addresses of a range round-robin, so that a freed address is reused as late as possible.
type ipAllocator struct {
	pods      netip.Prefix
	last      netip.Addr            // the most recently allocated address
	allocated map[netip.Addr]bool   // the value is true until the address has a link
	services  map[netip.Addr]string // see Network.services
}

func newIPAllocator(pods netip.Prefix, services map[netip.Addr]string) *ipAllocator {
	return &ipAllocator{
		pods:      pods.Masked(),
		last:      gateway(pods),
		allocated: map[netip.Addr]bool{},
		services:  services,
	}
}

// allocate returns a free address, or false if there is none. It prefers one that the service has had, and then one
// that no service has had. service may be "".
func (a *ipAllocator) allocate(service string) (netip.Addr, bool) {
	isOwn := func(address netip.Addr) bool { return service != "" && a.services[address] == service }
	isUnclaimed := func(address netip.Addr) bool { return a.services[address] == "" }
	isAny := func(netip.Addr) bool { return true }
	for _, fits := range []func(netip.Addr) bool{isOwn, isUnclaimed, isAny} {
		address, ok := a.findFree(fits)
		if !ok {
			continue
		}
		if !isOwn(address) {
			a.last = address
		}
		a.allocated[address] = true
		a.services[address] = service
		return address, true
	}
	return netip.Addr{}, false
}

// findFree returns the next free address that fits.
func (a *ipAllocator) findFree(fits func(netip.Addr) bool) (netip.Addr, bool) {
	first := a.nextUsable(a.last)
	for address := first; ; {
		if _, taken := a.allocated[address]; !taken && fits(address) {
			return address, true
		}
		address = a.nextUsable(address)
		if address == first {
			return netip.Addr{}, false
		}
	}
}

// isInUseBy reports whether an allocated address belongs to a service.
func (a *ipAllocator) isInUseBy(service string) bool {
	for address := range a.allocated {
		if service != "" && a.services[address] == service {
			return true
		}
	}
	return false
}

// nextUsable returns the next usable address and wraps around at the end of the range. It skips the network, gateway
// and broadcast addresses.
func (a *ipAllocator) nextUsable(address netip.Addr) netip.Addr {
	next := address.Next()
	if !a.pods.Contains(next) || next.Is4() && !a.pods.Contains(next.Next()) {
		return gateway(a.pods).Next()
	}
	return next
}

func (a *ipAllocator) release(address netip.Addr) { delete(a.allocated, address) }

// markAttached records that an address has a link. From then on, reset frees the address when the link is gone.
func (a *ipAllocator) markAttached(address netip.Addr) { a.allocated[address] = false }

// pending returns the allocated addresses without a link. A nil allocator has none.
func (a *ipAllocator) pending() map[netip.Addr]bool {
	found := map[netip.Addr]bool{}
	if a == nil {
		return found
	}
	for address, pending := range a.allocated {
		if pending {
			found[address] = true
		}
	}
	return found
}

// reset frees every address that is neither used by a sandbox nor pending.
func (a *ipAllocator) reset(sandboxes map[string]netip.Addr) {
	for address, pending := range a.allocated {
		if !pending {
			delete(a.allocated, address)
		}
	}
	for _, address := range sandboxes {
		if a.pods.Contains(address) {
			a.allocated[address] = false
			if a.last.Less(address) {
				a.last = address
			}
		}
	}
}
