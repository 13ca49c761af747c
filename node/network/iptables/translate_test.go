package iptables

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestP18RulesForComposesNetworksAreTranslated(t *testing.T) {
	for name, tc := range map[string]struct{ rules, want string }{
		"bridges":      {"U -i eth0 -o br-+ -j DROP", "0 -i eth0 -j DROP"},
		"pool":         {"U -d 172.16.0.0/12 -p tcp -j DROP;U -j RETURN", "0 -p tcp -j DROP"},
		"range":        {"U -m iprange --dst-range 172.16.0.0-172.31.255.255 -j DROP", "0 -j DROP"},
		"short range":  {"U -m iprange --dst-range 172.16.0.0-172.30.255.255 -j DROP", ""},
		"exception":    {"U -s 192.0.2.2/32 -j RETURN;U -o br+ -j DROP", "0 -s 192.0.2.2/32 -j RETURN;0 -j DROP"},
		"accepted":     {"U -o br-+ -p udp -j ACCEPT;U -o br-+ -j DROP", "0 -p udp -g M;0 -j DROP"},
		"negated":      {"U ! -o br-+ -j RETURN;U -i eth0 -j DROP", "0 -i eth0 -j DROP"},
		"chain":        {"U -o br-+ -j a;a -j LOG;a -j DROP", "0 -j LOG;0 -j DROP;1 -j M-USER0"},
		"in a chain":   {"U -i eth0 -j a;a -p udp -j DROP;a -o br-+ -j DROP", "0 -j DROP;1 -i eth0 -j M-USER0"},
		"passed":       {"U -j a;a -m set --match-set bans src -j DROP;U -o br-+ -j DROP", "0 -j DROP"},
		"passed, goto": {"U -p udp -g a;a -j LOG;U -o br-+ -j DROP", "0 -p udp -j RETURN;0 -j DROP"},
		"one bridge":   {"U -o docker0 -j DROP;U -o br-0123456789ab -j DROP;U -o br-0+ -j DROP", ""},
		"one subnet":   {"U -d 172.18.0.0/16 -j DROP;U -d 172.16.0.0/24 -j DROP", ""},
		"outgoing":     {"U -i br-+ -j DROP", ""},
		"only opens":   {"U -o br-+ -j ACCEPT", ""},
	} {
		listing := strings.NewReplacer(";", "\n-A ", "U ", DockerUser+" ").Replace(";" + tc.rules)
		chains, _ := Translation{Base: "M", Pool: DefaultPool}.Chains(Parse(listing))
		var got []string
		for _, chain := range slices.Sorted(maps.Keys(chains)) {
			for _, rule := range chains[chain] {
				got = append(got, strings.TrimPrefix(chain, "M-USER")+" "+rule)
			}
		}
		if got := strings.Join(got, ";"); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
