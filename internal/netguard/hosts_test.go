package netguard

import (
	"net/netip"
	"strings"
	"testing"
)

// This test only calls the predicate. It connects to nothing.
func TestHostsCheck(t *testing.T) {
	for _, tc := range []struct {
		list, host, address string
		allowed             bool
	}{
		{"", "localhost", "127.0.0.1:8200", true},
		{"", "vault.example.com", "192.0.2.1:443", true},
		{"", "a.example.com", "169.254.0.1:80", false},
		{"", "a.example.com", "[::ffff:169.254.0.1]:80", false},
		{"", "a.example.com", "[fe80::1%eth0]:80", false},
		{"", "a.example.com", "0.0.0.0:80", false},
		{"", "a.example.com", "[::]:80", false},
		{"", "a.example.com", "100.100.100.200:80", false},
		{"a.example.com 169.254.0.0/16", "a.example.com", "169.254.0.1:80", false},
		{"vault.example.com", "Vault.Example.com.", "192.0.2.1:443", true},
		{"vault.example.com", "myvault.example.com", "192.0.2.1:443", false},
		{"*.example.com", "a.b.example.com", "192.0.2.1:443", true},
		{"*.example.com", "badexample.com", "192.0.2.1:443", false},
		{"*.svc", "vault.vault.svc.cluster.local", "10.96.0.9:8200", true},
		{"127.0.0.1:8200", "localhost", "127.0.0.1:8200", true},
		{"127.0.0.1:8200", "localhost", "127.0.0.1:8201", false},
		{"[::1]:8200 192.0.2.0/24", "a.example.com", "192.0.2.7:1", true},
		{"::1 192.0.2.0/24", "a.example.com", "198.51.100.1:1", false},
	} {
		hosts, err := ParseHosts(strings.Fields(tc.list))
		if err != nil {
			t.Fatal(err)
		}
		if err := hosts.Only().Check(tc.host, netip.MustParseAddrPort(tc.address)); (err == nil) != tc.allowed {
			t.Errorf("%v: error is %v", tc, err)
		}
	}
}

func TestParseHostsRejectsOtherText(t *testing.T) {
	for _, entry := range []string{"", "*", "https://vault.example.com", "vault:http", "10.0.0.0/33"} {
		if _, err := ParseHosts([]string{entry}); err == nil {
			t.Errorf("%q is accepted", entry)
		}
	}
}
