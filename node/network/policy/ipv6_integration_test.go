//go:build integration

package policy

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/network/nft"
)

func TestIPv6TableIsRepairedAndRemoved(t *testing.T) {
	n := egressNetwork(toBlock("2001:db8::/32", "2001:db8:1::/48"))
	off := *n
	off.Settings.IPv6 = false
	full := nodeproto.NetworkChange{Full: true}
	turnOff := func(e *Enforcer) error { return e.ApplyIPv6(t.Context(), &off, full) }
	for name, remove := range map[string]func(*Enforcer) error{
		"by the setting":    turnOff,
		"by the next agent": func(*Enforcer) error { return turnOff(ipv6Enforcer(&fakeIPv6{})) },
		"by a cleanup":      func(*Enforcer) error { return freshEnforcer().Cleanup(t.Context()) },
	} {
		e := ipv6Enforcer(&fakeIPv6{})
		hasTable := func() bool {
			exists, err := nft.HasRules(e.ipv6.Table())
			check(t, err)
			return exists
		}
		check(t, e.ApplyIPv6(t.Context(), n, full))
		run(t, "nft delete table inet "+e.ipv6.Table())
		check(t, e.Repair(t.Context()))
		if !hasTable() {
			t.Fatal("the table is not restored")
		}
		check(t, remove(e))
		if hasTable() {
			t.Errorf("the table is not removed %s", name)
		}
	}
}
