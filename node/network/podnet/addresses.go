package podnet

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
)

// addressPool gives sandboxes their addresses, and the node its gateway. Safe for concurrent use.
type addressPool struct {
	*kernel
	nat *natTable

	mu            sync.Mutex            // guards the fields below, and is held while the gateway is created
	ipam          *ipAllocator          // nil until the first allocation
	services      map[netip.Addr]string // the Sandbox.Service that last had each address
	knowsServices bool                  // learnServices has succeeded
}

// allocateAddress creates the gateway if there is none, and picks a free address.
func (a *addressPool) allocateAddress(service string) (netip.Addr, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err := a.prepareGateway(); err != nil {
		return netip.Addr{}, err
	}
	if a.ipam == nil || a.ipam.isInUseBy(service) { // the service's last sandbox may have died without a Detach
		if err := a.refreshIPAM(); err != nil {
			return netip.Addr{}, err
		}
	}
	address, ok := a.ipam.allocate(service)
	if ok {
		return address, nil
	}
	if err := a.resyncIPAM(); err != nil {
		return netip.Addr{}, err
	}
	if address, ok = a.ipam.allocate(service); !ok {
		return netip.Addr{}, fmt.Errorf("no free address in %s", a.config.PodCIDR)
	}
	return address, nil
}

// syncGateway restores the gateway.
func (a *addressPool) syncGateway() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.prepareGateway()
}

// prepareGateway creates the gateway, unless the host needs its range. The caller holds mu.
func (a *addressPool) prepareGateway() error {
	if !a.config.PodCIDR.IsValid() {
		return errNoPodCIDR
	}
	if a.ipam == nil { // nothing was attached yet
		if err := a.checkOverlap(); err != nil {
			return err
		}
	}
	return a.ensureGateway()
}

// ErrAddressInUse means that a service still has a sandbox.
var ErrAddressInUse = errors.New("the address is still in use")

func (a *addressPool) inherit(service, predecessor string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	known := slices.Collect(maps.Values(a.services))
	if slices.Contains(known, service) || !slices.Contains(known, predecessor) {
		return nil
	}
	if err := a.refreshIPAM(); err != nil {
		return err
	}
	if a.ipam.isInUseBy(predecessor) {
		return ErrAddressInUse
	}
	for address, owner := range a.services {
		if owner == predecessor {
			a.services[address] = service
		}
	}
	return nil
}

func (a *addressPool) claim(address netip.Addr, service string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, isKnown := a.services[address]; !isKnown && a.config.PodCIDR.Contains(address) {
		a.services[address] = service
	}
}

// refreshIPAM is like resyncIPAM, but creates the allocator if there is none. The caller holds mu.
func (a *addressPool) refreshIPAM() error {
	isNew := a.ipam == nil
	if isNew {
		a.ipam = newIPAllocator(a.config.PodCIDR, a.services)
	}
	err := a.resyncIPAM()
	if err != nil && isNew {
		a.ipam = nil // the allocator does not know which addresses are in use
	}
	return err
}

// resyncIPAM frees the addresses of links that are gone. An address stays allocated while host ports are forwarded to
// it, because the next Pod with that address would inherit the ports.
func (a *addressPool) resyncIPAM() error {
	used, err := a.linkAddresses()
	if err != nil {
		return err
	}
	targets, err := a.nat.hostPortTargets()
	if err != nil {
		return err
	}
	for _, address := range targets {
		used[address.String()] = address
	}
	a.ipam.reset(used)
	return nil
}

func (a *addressPool) releaseAddress(address netip.Addr) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ipam != nil {
		a.ipam.release(address)
	}
}

// markAttached records that an address has its link.
func (a *addressPool) markAttached(address netip.Addr) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.ipam.markAttached(address)
}

// forget drops the allocations, after the links were removed.
func (a *addressPool) forget() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.ipam = nil
}

// addressOwners returns the key of the sandbox that has each address in use. The key is empty while the sandbox is
// still being connected.
func (a *addressPool) addressOwners() (map[netip.Addr]string, error) {
	owners := map[netip.Addr]string{}
	a.mu.Lock()
	for address := range a.ipam.pending() {
		owners[address] = ""
	}
	a.mu.Unlock()
	// List the links after reading the pending set, so that an address that is attached in between appears in at least
	// one of them.
	addresses, err := a.linkAddresses()
	for key, address := range addresses {
		owners[address] = key
	}
	return owners, err
}

// learnServices records which addresses an earlier agent has given to services.
func (a *addressPool) learnServices(sandboxes []Sandbox) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.knowsServices {
		return nil
	}
	addresses, err := a.linkAddresses()
	if err != nil {
		return err
	}
	for _, s := range sandboxes {
		if address, ok := addresses[s.Key]; ok && s.Service != "" {
			a.services[address] = s.Service
		}
	}
	a.knowsServices = true
	return nil
}
