package firewall

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/node/network/iptables"
)

func TestP15DroppedTrafficIsNamedWithPortAndRemedy(t *testing.T) {
	db, gateway := netip.MustParseAddr("10.244.0.5"), netip.MustParseAddr("10.244.1.1")
	routes := map[netip.Addr]route{
		db:          {link: "mv1"},
		gateway:     {link: "eth0", via: netip.MustParseAddr("10.0.0.2")},
		outsideIPv4: {link: "eth0"},
	}
	routeTo := func(to netip.Addr) route { return routes[to] }
	served := servedPorts{
		router: []port{{80, "tcp"}, {443, "tcp"}},
		pods:   map[port]netip.Addr{{5432, "tcp"}: db},
		nodes:  []peer{{name: "n2", gateway: gateway}},
	}
	flows := served.podFlows(netip.MustParsePrefix("10.244.0.0/16"), db, routeTo)
	flows = append(flows, served.visitorFlows(outsideIPv4, routeTo)...)
	const (
		closeDB = "-A DOCKER-USER -i eth0 -p tcp -m tcp --dport 5432 -j DROP"
		onlyLAN = "-A DOCKER-USER ! -s 10.0.0.0/8 -i eth0 -j DROP"
		exempt  = "-A DOCKER-USER -s 10.244.0.0/16 -j RETURN\n-A DOCKER-USER -s 10.0.0.2/32 -j RETURN\n"
		run     = ": run `iptables -I DOCKER-USER "
	)
	for rules, want := range map[string][]string{
		closeDB: {
			"the rule `" + closeDB + "` blocks traffic between Pods at port 5432/tcp" +
				run + "-s 10.244.0.0/16 -j RETURN`",
			"the rule `" + closeDB + "` blocks traffic from node n2 to Pods at port 5432/tcp" +
				run + "-s 10.0.0.2 -j RETURN`",
		},
		exempt + closeDB: nil,
		onlyLAN: {
			"the rule `" + onlyLAN + "` blocks replies from the internet to Pods" +
				run + "-m conntrack --ctstate RELATED,ESTABLISHED -j RETURN`",
		},
		"-P INPUT DROP\n-A ufw-before-input -i lo -j ACCEPT": {
			"ufw blocks visitors of the router at port 80/tcp, 443/tcp: run `ufw allow 80/tcp && ufw allow 443/tcp`",
		},
	} {
		table := iptables.Parse("-A FORWARD -j DOCKER-USER\n" + rules)
		if diff := cmp.Diff(want, describeDrops(iptables.IPv4, table, flows)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", rules, diff)
		}
	}
}
