package podnet

import (
	"net/netip"
	"testing"
)

func TestIPAMAllocatesEachAddressOnce(t *testing.T) {
	for prefix, want := range map[string]int{"10.0.0.0/24": 253, "10.0.0.8/29": 5, "10.0.0.0/30": 1, "fd00::/125": 6} {
		p := newIPAllocator(netip.MustParsePrefix(prefix), map[netip.Addr]string{})
		seen := map[netip.Addr]bool{}
		for address, ok := p.allocate(""); ok; address, ok = p.allocate("") {
			if seen[address] || !p.pods.Contains(address) || address == gateway(p.pods) {
				t.Fatalf("%s: handed out %s", prefix, address)
			}
			seen[address] = true
		}
		if len(seen) != want {
			t.Errorf("%s: %d addresses, want %d", prefix, len(seen), want)
		}
	}
}

func TestIPAMDelaysReuse(t *testing.T) {
	p := newIPAllocator(netip.MustParsePrefix("10.0.0.0/29"), map[netip.Addr]string{})
	first, _ := p.allocate("")
	p.release(first)
	if second, _ := p.allocate(""); second == first {
		t.Errorf("%s was handed out twice in a row", first)
	}
}

func TestIPAMResetKeepsPendingAddresses(t *testing.T) {
	p := newIPAllocator(netip.MustParsePrefix("10.0.0.0/29"), map[netip.Addr]string{})
	underway, _ := p.allocate("")
	dead, _ := p.allocate("")
	p.markAttached(dead)
	live := netip.MustParseAddr("10.0.0.5")
	p.reset(map[string]netip.Addr{"live": live})
	free := map[netip.Addr]bool{}
	for address, ok := p.allocate(""); ok; address, ok = p.allocate("") {
		free[address] = true
	}
	if free[underway] || free[live] || !free[dead] {
		t.Errorf("free: %v; %s is pending, %s alive, %s dead", free, underway, live, dead)
	}
}

func TestIPAMKeepsAddressesForServicesUntilNoOtherIsFree(t *testing.T) {
	p := newIPAllocator(netip.MustParsePrefix("10.0.0.0/29"), map[netip.Addr]string{})
	first, _ := p.allocate("shop/web")
	p.release(first)
	for range 10 {
		other, _ := p.allocate("")
		p.release(other)
	}
	if second, _ := p.allocate("shop/web"); second != first {
		t.Fatalf("the service had %s, and got %s", first, second)
	}
	p.release(first)
	var last netip.Addr
	for address, ok := p.allocate(""); ok; address, ok = p.allocate("") {
		last = address
	}
	if last != first {
		t.Errorf("the last free address is %s, want %s", last, first)
	}
}
