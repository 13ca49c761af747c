//go:build integration

package podnet

import (
	"errors"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/node/network/iptables"
)

// onBothBackends runs a test with iptables-legacy and with iptables-nft.
func onBothBackends(t *testing.T, test func(*testing.T)) {
	for _, backend := range []string{"legacy", "nft"} {
		t.Run(backend, func(t *testing.T) {
			program, err := exec.LookPath("xtables-" + backend + "-multi")
			check(t, err)
			dir := t.TempDir()
			for _, name := range []string{"iptables", "iptables-restore", "ip6tables", "ip6tables-restore"} {
				check(t, os.Symlink(program, filepath.Join(dir, name)))
			}
			t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
			test(t)
		})
	}
}

func (m *labHost) editFirewall(t *testing.T, commands ...string) {
	t.Helper()
	in(t, m.ns, func() { check(t, iptables.IPv4.Apply(t.Context(), commands)) })
	check(t, m.sync())
}

func wantOpen(t *testing.T, from sandbox, to string) {
	t.Helper()
	if sourceSeenBy(t, from.ns, to) == "" {
		t.Errorf("%s is closed", to)
	}
}

func wantClosed(t *testing.T, from sandbox, to string) {
	t.Helper()
	if sourceSeenWithin(t, noReplyTimeout, from.ns, to) != "" {
		t.Errorf("%s is open", to)
	}
}

func TestP18OwnersFirewallRulesComeFirst(t *testing.T) {
	const closePort = " -i eth0 -p tcp -m conntrack --ctorigdstport 8080 -j REJECT --reject-with tcp-reset"
	const inDockerUser = "-I DOCKER-USER" + closePort
	names := namesForCluster("lab")
	old := "-I DOCKER-USER -o " + names.vethPrefix + `+ -m comment --comment "mainstay ` + names.gateway + `" -j ACCEPT`
	cases := map[string][]string{
		"later rule":            {inDockerUser},
		"reload":                {"-F FORWARD", "-F DOCKER-USER", "-A FORWARD -j DOCKER-USER", inDockerUser},
		"upgrade":               {"-D FORWARD -j " + names.forwardChain, inDockerUser, old, old},
		"Docker comes last":     {"-D FORWARD -j DOCKER-USER", "-A FORWARD -j DOCKER-USER", inDockerUser},
		"appended to FORWARD":   {"-A FORWARD" + closePort},
		"final REJECT":          {"-A FORWARD" + closePort, "-N end", "-A end -j REJECT", "-A FORWARD -j end"},
		"for Compose's bridges": {"-I DOCKER-USER -o br-+" + closePort, "-A FORWARD -i eth0 -j ACCEPT"},
		"for Compose's addresses": {
			"-N own",
			"-A own -m conntrack --ctorigdstport 8081 -j ACCEPT",
			"-A own -p tcp -j REJECT --reject-with tcp-reset",
			"-I DOCKER-USER -d 172.16.0.0/12 -j own",
			"-D FORWARD -j DOCKER-USER", "-A FORWARD -j DOCKER-USER",
		},
		"RETURN": {
			"-I DOCKER-USER -p tcp -j REJECT --reject-with tcp-reset",
			"-I DOCKER-USER -m conntrack --ctorigdstport 8081 -j RETURN",
		},
	}
	onBothBackends(t, func(t *testing.T) {
		for name, commands := range cases {
			t.Run(name, func(t *testing.T) {
				l := newLab(t)
				a := l.host(t, 1)
				a.dropForwarded(t)
				ports := []HostPort{{HostPort: 8080, Port: 80}, {HostPort: 8081, Port: 80}}
				web, _ := a.attachSandbox(t, "web", ports...)
				serve(t, web.ns, ":80")
				a.editFirewall(t, commands...)
				wantOpen(t, l.sandbox, "10.9.1.1:8081")
				wantClosed(t, l.sandbox, "10.9.1.1:8080")
				chains := forwardChains{names: names, pool: iptables.DefaultPool}
				again := chains.plan(iptables.Parse(a.run(t, "iptables -S")))
				if len(again) > 0 {
					t.Errorf("each sync runs %q", again)
				}
				in(t, a.ns, func() { check(t, a.Cleanup(t.Context())) })
				if left := a.run(t, "iptables -S"); strings.Contains(strings.ToLower(left), "mainstay") {
					t.Errorf("the cleanup leaves:\n%s", left)
				}
			})
		}
	})
}

func TestPortOpensWhenTheRuleForComposesNetworksIsDeleted(t *testing.T) {
	onBothBackends(t, func(t *testing.T) {
		l := newLab(t)
		a := l.host(t, 1)
		a.dropForwarded(t)
		web, _ := a.attachSandbox(t, "web", HostPort{HostPort: 8080, Port: 80})
		neighbour, _ := a.attachSandbox(t, "neighbour")
		serve(t, web.ns, ":80")
		before := a.run(t, "iptables -S")
		a.editFirewall(t, "-N own", "-A own -j REJECT", "-I DOCKER-USER -o br-+ -j own")
		wantClosed(t, l.sandbox, "10.9.1.1:8080")
		wantOpen(t, neighbour, "10.9.1.1:8080")
		a.editFirewall(t, "-D DOCKER-USER 1", "-F own", "-X own")
		wantOpen(t, l.sandbox, "10.9.1.1:8080")
		if after := a.run(t, "iptables -S"); after != before {
			t.Errorf("the rules are\n%s\nwant\n%s", after, before)
		}
	})
}

func TestP18OwnersNATRulesComeFirst(t *testing.T) {
	const docker = "-A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER"
	const port = " -i eth0 -p tcp --dport 8080"
	names := namesForCluster("lab")
	cases := map[string]struct{ nat, filter []string }{
		"RETURN":            {nat: []string{"-I PREROUTING" + port + " -j RETURN"}},
		"ACCEPT in a chain": {nat: []string{"-N own", "-A own" + port + " -j ACCEPT", "-I PREROUTING -j own"}},
		"mark": {
			nat: []string{"-I PREROUTING -p tcp --dport 8081 -j CONNMARK --set-mark 5"},
			filter: []string{
				"-I DOCKER-USER -i eth0 -m conntrack --ctstate NEW -m connmark ! --mark 5 -j DROP",
			},
		},
	}
	onBothBackends(t, func(t *testing.T) {
		for name, tc := range cases {
			t.Run(name, func(t *testing.T) {
				l := newLab(t)
				a := l.host(t, 1)
				a.dropForwarded(t)
				editNAT := func(commands ...string) {
					in(t, a.ns, func() { check(t, iptables.IPv4.ApplyNAT(t.Context(), commands)) })
					check(t, a.sync())
				}
				editNAT("-N DOCKER", docker)
				// This is the chain of an earlier release. Of chains with one priority, the newest comes first.
				in(t, a.ns, func() { check(t, a.Cleanup(t.Context())) })
				a.run(t, "nft add table ip "+names.gateway+" ; add chain ip "+names.gateway+
					" prerouting { type nat hook prerouting priority dstnat ; }")
				ports := []HostPort{{HostPort: 8080, Port: 80}, {HostPort: 8081, Port: 80}}
				web, _ := a.attachSandbox(t, "web", ports...)
				serve(t, web.ns, ":80")

				editNAT(tc.nat...)
				a.editFirewall(t, tc.filter...)
				wantOpen(t, l.sandbox, "10.9.1.1:8081")
				wantClosed(t, l.sandbox, "10.9.1.1:8080")
				wantOpen(t, web, "10.9.1.1:8080")

				editNAT(strings.Replace(docker, "-A", "-D", 1), docker) // as when the engine restarts
				wantOpen(t, l.sandbox, "10.9.1.1:8081")
				wantClosed(t, l.sandbox, "10.9.1.1:8080")

				a.editFirewall(t, "-F DOCKER-USER")
				editNAT("-F PREROUTING")
				wantOpen(t, l.sandbox, "10.9.1.1:8080")

				editNAT(docker, "-I PREROUTING -j RETURN")
				in(t, a.ns, func() { check(t, a.Cleanup(t.Context())) })
				if left := a.run(t, "iptables -t nat -S"); strings.Contains(left, commentPrefix) {
					t.Errorf("the cleanup leaves:\n%s", left)
				}
			})
		}
	})
}

func TestP18OwnersIPv6RulesComeFirst(t *testing.T) {
	onBothBackends(t, func(t *testing.T) {
		s := newIPv6Site(t)
		s.run(t, "ip6tables -N DOCKER-USER")
		s.run(t, "ip6tables -A FORWARD -j DOCKER-USER")
		s.run(t, "ip6tables -P FORWARD DROP")
		s.run(t, "ip6tables -A DOCKER-USER -o eth0 -j DROP")
		s.enable(t)
		pod, _ := s.addPod(t, Sandbox{Key: "a"})
		wantClosed(t, pod, s.outside)
		s.run(t, "ip6tables -I DOCKER-USER -p tcp -j RETURN")
		wantOpen(t, pod, s.outside)
	})
}

func TestP18PodAddressesAreClosedToOtherHosts(t *testing.T) {
	l, a, b, c := threeHosts(t)
	a.run(t, "sysctl -qw net.ipv4.ip_forward=1")
	a.dropForwarded(t)
	b.run(t, "ip addr add 10.9.1.102/24 dev eth0") // the kernel does not choose a second address by itself
	b.self.Address = netip.MustParseAddr("10.9.1.102")
	check(t, errors.Join(a.setPeers(a, b, c), b.setPeers(a, b, c)))
	db, address := a.attachSandbox(t, "db")
	serve(t, db.ns, ":5432")
	target := address.String() + ":5432"
	l.run(t, "ip route add 10.244.0.0/16 via 10.9.1.1")
	wantOpen(t, b.sandbox, target)
	wantOpen(t, c.sandbox, target)
	wantClosed(t, l.sandbox, target)
	l.run(t, "ip route add 10.96.0.0/16 via 10.9.1.1")
	a.run(t, "iptables -t nat -A PREROUTING -d 10.96.0.20 -j DNAT --to "+address.String()) // as for a ClusterIP
	wantClosed(t, l.sandbox, "10.96.0.20:5432")
	a.editFirewall(t, "-P FORWARD ACCEPT") // Docker leaves it so if the host has forwarded before
	wantClosed(t, l.sandbox, target)
	wantOpen(t, b.sandbox, target)

	const allow = " -s 10.9.1.254 -d 10.244.0.0/16 -j ACCEPT"
	for _, chain := range []string{"DOCKER-USER", "FORWARD"} {
		a.editFirewall(t, "-F DOCKER-USER", "-A "+chain+allow)
		wantOpen(t, l.sandbox, target)
		wantOpen(t, l.sandbox, "10.96.0.20:5432")
	}
}

func TestP18HostDoesNotBecomeARouter(t *testing.T) {
	l := newLab(t)
	a := l.host(t, 1)
	private := newSandbox(t)
	a.run(t, "ip link add eth1 up type veth peer name eth0 netns "+strconv.Itoa(private.process.Process.Pid))
	a.run(t, "ip addr add 10.9.3.1/24 dev eth1")
	private.run(t, "ip addr add 10.9.3.2/24 dev eth0")
	private.run(t, "ip link set eth0 up")
	private.run(t, "ip route add default via 10.9.3.1")
	l.run(t, "ip route add default via 10.9.1.1")
	serve(t, private.ns, ":80")
	a.run(t, "sysctl -qw net.ipv4.ip_forward=0")
	check(t, a.sync())
	web, address := a.attachSandbox(t, "web", HostPort{HostPort: 8080, Port: 80})
	serve(t, web.ns, ":80")

	wantOpen(t, l.sandbox, "10.9.1.1:8080")
	wantOpen(t, web, "10.9.3.2:80")
	wantClosed(t, l.sandbox, "10.9.3.2:80")
	wantClosed(t, l.sandbox, address.String()+":80")

	a.run(t, "sysctl -qw net.ipv4.ip_forward=1")
	check(t, a.sync())
	wantOpen(t, l.sandbox, "10.9.3.2:80")
}
