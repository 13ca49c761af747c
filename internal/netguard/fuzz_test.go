package netguard

import (
	"net/netip"
	"strconv"
	"testing"
)

// FuzzHosts checks that an accepted entry has either a name or a network, and lists its own name.
func FuzzHosts(f *testing.F) {
	for _, entry := range []string{"vault.example.com", "*.svc", "192.0.2.1:8200", "10.0.0.0/8", "[2001:db8::1]:443"} {
		f.Add(entry)
	}
	f.Add("0:00")
	f.Fuzz(func(t *testing.T, entry string) {
		hosts, err := ParseHosts([]string{entry})
		if err != nil {
			return
		}
		rule := hosts[0]
		if rule.network.IsValid() == (rule.name != "") {
			t.Errorf("the rule is %+v", rule)
		}
		port, _ := strconv.ParseUint(rule.port, 10, 16)
		if rule.name != "" && !hosts.has(rule.name, netip.AddrPortFrom(netip.Addr{}, uint16(port))) {
			t.Errorf("the rule %+v does not match its own name and port", rule)
		}
	})
}
