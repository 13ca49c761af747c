package firewall

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/node/network/iptables"
)

const (
	match8080 = "-p tcp -m conntrack --ctstate DNAT --ctorigdstport 8080"
	inUser    = "-A DOCKER-USER "
)

// publishedFindings returns what is reported about a Pod whose port 80 is published as 8080, and on loopback as 9090.
func publishedFindings(rules string, natRules ...string) string {
	pod := netip.MustParseAddrPort("10.244.0.5:80")
	routes := map[netip.Addr]route{pod.Addr(): {link: "mv1"}, outsideIPv4: {link: "eth0"}}
	host := []hostAddress{{"docker0", netip.MustParseAddr("192.168.9.1")}}
	ports := []publishedPort{
		{port: port{8080, "tcp"}, target: pod},
		{port: port{9090, "tcp"}, target: pod, hostIP: netip.MustParseAddr("127.0.0.1")},
	}
	flows := publishedFlows(ports, host, func(to netip.Addr) route { return routes[to] })
	rules = "-P FORWARD DROP;-A FORWARD -j DOCKER-USER;-A FORWARD -o docker0 -j ACCEPT;" + rules +
		";-A DOCKER-USER -j RETURN;-A FORWARD -o mv+ -j ACCEPT"
	table := iptables.Parse(strings.ReplaceAll(rules, ";", "\n"))
	found := slices.Concat(describeDrops(iptables.IPv4, table, flows), describeExposure(table, flows, host))
	found = append(found, describeMissedExceptions(table, flows)...)
	found = append(found, describeDiversions(iptables.Parse(strings.Join(natRules, "\n")), table, flows)...)
	return strings.Join(found, "; ")
}

func TestP15BlockedPublishedPortIsReported(t *testing.T) {
	for _, rule := range []string{
		"-A FORWARD -i eth0 -j DROP",
		"-A FORWARD -i eth0 -m conntrack --ctstate NEW -j DROP",
	} {
		want := "the rule `" + rule + "` blocks visitors of Pods at port 8080/tcp: " +
			"run `iptables -I FORWARD 3 " + match8080 + " -j ACCEPT`"
		for before, want := range map[string]string{
			"": want,
			"-A FORWARD -p tcp --dport 8080 -j ACCEPT": strings.Replace(want, " 3 ", " 4 ", 1),
			"-A FORWARD " + match8080 + " -j ACCEPT":   "",
			inUser + match8080 + " -j DROP":            "",
		} {
			if got := publishedFindings(before + ";" + rule); got != want {
				t.Errorf("%s;%s:\ngot  %q\nwant %q", before, rule, got, want)
			}
		}
	}
}

func TestP15PortThatEscapesRulesForDockerIsReported(t *testing.T) {
	const match = "-i eth0 " + match8080 + " --ctdir ORIGINAL"
	for _, networks := range []string{
		"-o docker0",
		"-o br-+",
		"-d 172.16.0.0/12",
		"-m iprange --dst-range 172.17.0.0-172.20.0.0",
		"-d 192.168.9.0/24 -p tcp --tcp-flags FIN,SYN,RST,ACK SYN",
	} {
		rule := inUser + "-i eth0 " + networks + " -m conntrack --ctstate NEW -j DROP"
		open := "published port 8080/tcp is open, because the rule `" + rule + "` covers only Docker's networks: " +
			"run `iptables -I DOCKER-USER 2 " + match + " -j DROP`, or use RETURN instead of DROP to keep a port open"
		for after, want := range map[string]string{
			"":                                         open,
			match + " -j DROP":                         "",
			match + " -j RETURN":                       "",
			"-o mv+ -j ACCEPT":                         "",
			"-d 10.244.0.0/16 -j RETURN":               "",
			"-j a;-A a -o mv+ -j ACCEPT":               "",
			"-i eth0 -j DROP":                          "",
			"-s 10.244.0.0/16 -j RETURN":               open,
			"! -o docker0 -j RETURN":                   open,
			"-p tcp --dport 8080 -j DROP":              open,
			"-j RETURN;" + inUser + match + " -j DROP": open,
		} {
			rules := inUser + "-s 192.0.2.2/32 -p tcp --dport 80 -j RETURN;" + rule + ";" + inUser + after
			if got := publishedFindings(rules); got != want {
				t.Errorf("%s:\ngot  %q\nwant %q", rules, got, want)
			}
		}
	}
}

func TestPortThatATranslatedRuleClosesIsNoFinding(t *testing.T) {
	rules := inUser + "-i eth0 -o br-+ -j DROP;-A FORWARD -j MAINSTAY-1-USER;-A MAINSTAY-1-USER -i eth0 -j DROP"
	if got := publishedFindings(rules); got != "" {
		t.Errorf("got %q, want no finding", got)
	}
}

func TestP15ExceptionThatMissesPodsIsReported(t *testing.T) {
	const exception = inUser + "-s 192.0.2.2/32 -o br-+ -j ACCEPT;"
	want := "the rule `" + inUser + "-i eth0 -j DROP` blocks visitors of Pods at port 8080/tcp, " +
		"because its exceptions name only Docker's networks: repeat them with `-o mv+`"
	for exceptions, want := range map[string]string{
		"":        "",
		exception: want,
		exception + strings.Replace(exception, "br-+", "mv+", 1): "",
	} {
		if got := publishedFindings(exceptions + inUser + "-i eth0 -j DROP"); got != want {
			t.Errorf("%s:\ngot  %q\nwant %q", exceptions, got, want)
		}
	}
}

func TestRulesForOtherContainersExposeNothing(t *testing.T) {
	for _, match := range []string{"-d 172.18.0.2/32", "-o docker0 -p tcp --dport 5432", "-i docker0"} {
		if got := publishedFindings(inUser + match + " -j DROP"); got != "" {
			t.Errorf("%s: got %q, want no finding", match, got)
		}
	}
}

func TestP15RuleInTheNATTableIsReported(t *testing.T) {
	const (
		docker    = "-A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER"
		closes    = "-A PREROUTING ! -s 10.0.0.0/24 -i eth0 -p tcp -m tcp --dport 8080 -j RETURN"
		closesAll = "-A PREROUTING -i eth0 -m addrtype --dst-type LOCAL -j ACCEPT"
		redirects = "-A own -p tcp -m tcp --dport 8080 -j REDIRECT --to-ports 81"
		callsOwn  = "-A PREROUTING -j own"
	)
	for name, tc := range map[string]struct {
		nat             []string
		filter, culprit string
	}{
		"closes":             {nat: []string{closes, docker}, culprit: closes},
		"closes every port":  {nat: []string{closesAll, docker}, culprit: closesAll},
		"redirects":          {nat: []string{docker, callsOwn, redirects}, culprit: redirects},
		"closed as advised":  {nat: []string{closes, docker}, filter: inUser + match8080 + " -j DROP"},
		"after Docker":       {nat: []string{docker, closes}},
		"leaves its chain":   {nat: []string{callsOwn, docker, "-A own -j RETURN", redirects}},
		"marks":              {nat: []string{"-A PREROUTING -j MARK --set-xmark 0x5/0xffffffff", docker}},
		"another port":       {nat: []string{"-A PREROUTING -p tcp -m tcp --dport 80 -j RETURN", docker}},
		"a port on loopback": {nat: []string{"-A PREROUTING -p tcp -m tcp --dport 9090 -j RETURN", docker}},
		"Docker's":           {nat: []string{docker, "-A DOCKER -p tcp -m tcp --dport 8080 -j DNAT"}},
	} {
		want := ""
		if tc.culprit != "" {
			want = "the rule `" + tc.culprit + "` of the nat table blocks visitors of Pods at port 8080/tcp: " +
				"exempt the port from that rule, or close it in DOCKER-USER if that is intended"
		}
		if got := publishedFindings(tc.filter, tc.nat...); got != want {
			t.Errorf("%s:\ngot  %q\nwant %q", name, got, want)
		}
	}
}
