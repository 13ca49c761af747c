package podnet

import (
	"context"
	"errors"
	"net/netip"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/testhost"
)

func TestSyncRepairs(t *testing.T) {
	dropping(t)
	n := open(t, "repair")
	port := HostPort{HostPort: 8080, Port: 80}
	web, address := plug(t, n, "web", port)
	client, _ := plug(t, n, "client")
	serve(t, web.ns, ":80")
	wanted := []Sandbox{{Key: "web", HostPorts: []HostPort{port}}, {Key: "client"}}

	for _, tc := range []struct{ name, damage string }{
		{"table removed", "nft delete table ip " + n.Name()},
		{"chain flushed", "nft flush chain ip " + n.Name() + " prerouting"},
		{"host ports flushed", "nft flush map ip " + n.Name() + " " + anyPorts},
		{"Docker's chain wiped", "iptables -F DOCKER-USER"},
		{"gateway down", "ip link set " + n.Name() + " down"},
		{"gateway without an address", "ip addr flush dev " + n.Name()},
		{"gateway removed", "ip link del " + n.Name()},
		{"port down", "ip link set " + n.names.port("web") + " down"},
		{"routes flushed", "ip route flush proto 109"},
		{"everything flushed", "nft flush ruleset"}, // last, since it removes Docker's rules too
	} {
		t.Run(tc.name, func(t *testing.T) {
			run(t, tc.damage)
			check(t, n.Sync(t.Context(), wanted))
			if got := ask(t, client.ns, address.String()+":80"); got == "" {
				t.Error("the Pod cannot be reached from another")
			}
			if got := ask(t, "", "127.0.0.1:8080"); got == "" {
				t.Error("the host port does not answer")
			}
		})
	}
}

func TestSyncFreesHostPortsOfDeadSandboxes(t *testing.T) {
	n := open(t, "stale")
	port := HostPort{HostPort: 8080, Port: 80}
	dying, _ := plug(t, n, "one", port)
	dying.kill()
	awaitLink(t, n, "one")
	check(t, n.Sync(t.Context(), nil))
	plug(t, n, "two", port)
}

// A sandbox can be unplugged after Sync has listed it, and before Sync writes the rules.
func TestSyncForwardsNoPortToAnAddressThatWasFreedMeanwhile(t *testing.T) {
	n := open(t, "freed")
	port := HostPort{HostPort: 8080, Port: 80}
	_, address := plug(t, n, "one", port)
	check(t, n.Unplug(t.Context(), "one"))
	check(t, n.rules.sync(t.Context(), map[netip.Addr][]HostPort{address: {port}}))
	nft, err := n.rules.open()
	check(t, err)
	ports, err := n.rules.elements(t.Context(), nft)
	check(t, err)
	if len(ports) > 0 {
		t.Errorf("ports are forwarded to nobody: %v", ports)
	}
}

// Rules and links of others stay as they are.
func TestOthersRulesStay(t *testing.T) {
	testhost.Local(t)
	before := foreign(t)
	n := open(t, "polite")
	other := openIn(t, "other cluster", netip.MustParsePrefix("10.244.8.0/24"))
	_, kept := plug(t, other, "theirs", HostPort{HostPort: 9090, Port: 80})
	plug(t, n, "ours", HostPort{HostPort: 8080, Port: 80})
	check(t, n.Cleanup(t.Context()))
	if ports, _ := other.Addresses(); ports["theirs"] != kept {
		t.Error("Cleanup took the port of another cluster")
	}
	check(t, other.Cleanup(t.Context()))
	if after := foreign(t); after != before {
		t.Errorf("rules and links before:\n%s\nafter:\n%s", before, after)
	}
}

// Two clusters with the same range would take each other's traffic, so the second gets an error until it has its own.
func TestARangeInUseIsRefused(t *testing.T) {
	first := open(t, "first")
	_, kept := plug(t, first, "theirs")
	second, err := Open(Config{Cluster: "second", Pods: netip.MustParsePrefix("10.244.7.128/25")})
	check(t, err)
	t.Cleanup(func() {
		check(t, second.Cleanup(context.Background()))
		second.Close()
	})
	before := foreign(t)
	ours := Sandbox{Key: "ours", NetNS: newSandbox(t).ns}
	_, plugged := second.Plug(t.Context(), ours)
	inUse := netip.PrefixFrom(gateway(podRange), podRange.Bits())
	for doing, err := range map[string]error{"Plug": plugged, "Sync": second.Sync(t.Context(), nil)} {
		overlap := new(OverlapError)
		if !errors.As(err, &overlap) || overlap.Interface != first.Name() || overlap.Prefix != inUse {
			t.Errorf("%s: %v, want an overlap with %s", doing, err, first.Name())
		}
	}
	if after := foreign(t); after != before {
		t.Errorf("rules and links before:\n%s\nafter:\n%s", before, after)
	}

	// An address that the host gets later does not make the first cluster lose its range.
	run(t, "ip link add late type veth peer name later")
	t.Cleanup(func() { exec.Command("ip", "link", "del", "late").Run() })
	run(t, "ip addr add 10.244.7.200/32 dev late")
	again, err := Open(Config{Cluster: "first", Pods: podRange}) // like a new agent
	check(t, err)
	defer again.Close()
	check(t, again.Sync(t.Context(), nil))
	if ports, err := again.Addresses(); err != nil || ports["theirs"] != kept {
		t.Errorf("ports = %v, %v, want %s as before", ports, err, kept)
	}

	run(t, "ip link del late")
	check(t, first.Cleanup(t.Context()))
	if _, err := second.Plug(t.Context(), ours); err != nil {
		t.Errorf("the range is free now, but Plug fails: %v", err)
	}
}

// foreign returns every rule and link of the host.
func foreign(t *testing.T) string {
	t.Helper()
	rules, err := exec.Command("nft", "-s", "list", "ruleset").Output()
	check(t, err)
	links, err := exec.Command("ip", "-br", "link").Output()
	check(t, err)
	return string(rules) + configured(string(links))
}

// carrier matches the parts of a list of links that depend on their other end. The kernel updates them asynchronously.
var carrier = regexp.MustCompile(`(?m)^(\S+ +)(UP|DOWN|UNKNOWN|LOWERLAYERDOWN) |NO-CARRIER,|,LOWER_UP`)

// configured returns a list of links without their momentary state.
func configured(links string) string { return carrier.ReplaceAllString(links, "$1") }

// A restarted agent may hand out its first address between the end of a link and the removal of its host ports.
func TestANewSandboxInheritsNoHostPorts(t *testing.T) {
	n := open(t, "inherit")
	plug(t, n, "one", HostPort{HostPort: 8080, Port: 80})
	restarted := open(t, "inherit")
	run(t, "ip link delete "+n.names.port("one"))
	plug(t, restarted, "two")
	check(t, restarted.Unplug(t.Context(), "one"))
	if got := run(t, "nft list map ip "+n.Name()+" "+anyPorts); strings.Contains(got, "8080") {
		t.Errorf("the port outlives its sandbox:\n%s", got)
	}
}
