package iptables

import (
	"net/netip"
	"strings"
	"testing"
)

func TestTraceNamesOnlyCertainDrops(t *testing.T) {
	const policy = "-P INPUT DROP"
	visitor := Packet{
		In:        "eth0",
		Source:    netip.MustParseAddr("203.0.113.9"),
		Protocol:  "tcp",
		Port:      80,
		State:     New,
		AnyClient: true,
	}
	for rules, want := range map[string]string{
		"": policy,
		"-A INPUT -p tcp -m tcp --dport 80 -j ACCEPT":                  "",
		"-A INPUT -p udp -m udp --dport 80 -j ACCEPT":                  policy,
		"-A INPUT -p tcp -m multiport --dports 22,70:90 -j ACCEPT":     "",
		"-A INPUT -p tcp -m multiport --dports 22,81:90 -j ACCEPT":     policy,
		"-A INPUT -s 10.0.0.0/8 -j ACCEPT":                             policy,
		"-A INPUT -s 10.0.0.0/8 -p tcp --dport 80 -j ACCEPT":           "",
		"-A INPUT -i eth+ -j ACCEPT":                                   "",
		"-A INPUT -i eth -j ACCEPT":                                    policy,
		"-A INPUT -m state --state RELATED,ESTABLISHED -j ACCEPT":      policy,
		"-A INPUT -m set --match-set friends src -j ACCEPT":            "",
		"-A INPUT -m set --match-set foes src -j DROP;-P INPUT ACCEPT": "",
		`-A INPUT -m comment --comment "a \" -j ACCEPT" -j LOG`:        policy,
		"-A INPUT -j a;-A a ! -s 192.0.2.2/32 -j DROP":                 "-A a ! -s 192.0.2.2/32 -j DROP",
		"-A INPUT -j a;-A a -j RETURN;-A a -j ACCEPT":                  policy,
		"-A INPUT -g a;-A INPUT -j ACCEPT;-N a":                        policy,
		"-A INPUT -j a;-A a -f -j RETURN;-A a -j DROP;-P INPUT ACCEPT": "",
	} {
		got := ""
		if block := Parse(policy+"\n"+strings.ReplaceAll(rules, ";", "\n")).Trace(Input, visitor); block != nil {
			got = block.Rule
		}
		if got != want {
			t.Errorf("%s: dropped by %q, want %q", rules, got, want)
		}
	}
}
