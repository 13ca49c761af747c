//go:build integration

package podnet

import (
	"context"
	"errors"
	"net/netip"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

func TestSyncCorrectsDrift(t *testing.T) {
	startDroppingEngine(t)
	n := open(t, "repair")
	port := HostPort{HostPort: 8080, Port: 80}
	web, address := attachSandbox(t, n, "web", port)
	client, clientAddress := attachSandbox(t, n, "client")
	serve(t, web.ns, ":80")
	output, ports := " ip "+n.Name()+" output ", " element ip "+n.Name()+" hostports { tcp . 8080 "
	wanted := []Sandbox{{Key: "web", HostPorts: []HostPort{port}}, {Key: "client"}}

	for _, tc := range []struct{ name, damage string }{
		{"table removed", "nft delete table ip " + n.Name()},
		{"table dormant", "nft add table ip " + n.Name() + " { flags dormant ; }"},
		{"chain flushed", "nft flush chain ip " + n.Name() + " inbound"},
		{"host ports flushed", "nft flush map ip " + n.Name() + " " + mapHostPorts},
		{"rule replaced", "nft flush chain" + output + "; add rule" + output + "counter"},
		{"host port redirected", "nft delete" + ports + "} ; add" + ports + ": " + clientAddress.String() + " . 80 }"},
		{"iptables chain wiped", "iptables -F " + n.names.forwardChain},
		{"jump removed", "iptables -D FORWARD -j " + n.names.forwardChain},
		{"gateway down", "ip link set " + n.Name() + " down"},
		{"gateway without an address", "ip addr flush dev " + n.Name()},
		{"gateway removed", "ip link del " + n.Name()},
		{"port down", "ip link set " + n.names.hostVeth("web") + " down"},
		{"routes flushed", "ip route flush proto 109"},
		{"everything flushed", "nft flush ruleset"}, // last, since it removes Docker's rules too
	} {
		t.Run(tc.name, func(t *testing.T) {
			run(t, tc.damage)
			check(t, n.Sync(t.Context(), wanted))
			if got := sourceSeenBy(t, client.ns, address.String()+":80"); got == "" {
				t.Error("the Pod cannot be reached from another")
			}
			if got := sourceSeenBy(t, "", "127.0.0.1:8080"); got == "" {
				t.Error("the host port does not answer")
			}
		})
	}
}

func TestSyncFreesHostPortsOfDeadSandboxes(t *testing.T) {
	n := open(t, "stale")
	port := HostPort{HostPort: 8080, Port: 80}
	dying, _ := attachSandbox(t, n, "one", port)
	dying.kill()
	waitForLinkGone(t, n, "one")
	check(t, n.Sync(t.Context(), nil))
	attachSandbox(t, n, "two", port)
}

// While Sync waits for the table, a sandbox can be detached and its address given to another.
func TestSyncSkipsHostPortsOfDetachedSandbox(t *testing.T) {
	n := open(t, "freed")
	one := Sandbox{Key: "one", HostPorts: []HostPort{{HostPort: 8080, Port: 80}}}
	_, address := attachSandbox(t, n, one.Key, one.HostPorts...)
	restarted := open(t, "freed")
	n.nat.owners = func() (map[netip.Addr]string, error) {
		n.nat.owners = n.pool.addressOwners
		check(t, restarted.Detach(t.Context(), one.Key))
		if _, reused := attachSandbox(t, restarted, "two"); reused != address {
			t.Fatalf("the second sandbox has the address %s, want %s", reused, address)
		}
		return n.pool.addressOwners()
	}
	run(t, "nft flush map ip "+n.Name()+" "+mapHostPorts) // so that Sync does not find the port forwarded
	check(t, n.Sync(t.Context(), []Sandbox{one}))
	wantNoHostPorts(t, n)
}

func TestSyncFreesHostPortsOfReassignedAddress(t *testing.T) {
	n := open(t, "reassigned")
	_, address := attachSandbox(t, n, "two")
	gone := Sandbox{Key: "one", HostPorts: []HostPort{{HostPort: 8080, Port: 80}}}
	check(t, n.nat.addHostPorts(t.Context(), gone, address))
	check(t, n.Sync(t.Context(), nil))
	wantNoHostPorts(t, n)
}

// Older agents did not record which sandbox a host port belongs to.
func TestSyncKeepsHostPortsOfOlderAgent(t *testing.T) {
	n := open(t, "older")
	_, address := attachSandbox(t, n, "one")
	check(t, n.Sync(t.Context(), nil))
	run(t, "nft add element ip "+n.Name()+" "+mapHostPorts+" { tcp . 8080 : "+address.String()+" . 80 }")
	check(t, n.Sync(t.Context(), nil))
	if got := run(t, "nft list map ip "+n.Name()+" "+mapHostPorts); !strings.Contains(got, "8080") {
		t.Errorf("the host port is gone:\n%s", got)
	}
	check(t, n.Detach(t.Context(), "one"))
	wantNoHostPorts(t, n)
}

func wantNoHostPorts(t *testing.T, n *Network) {
	t.Helper()
	if got := run(t, "nft list map ip "+n.Name()+" "+mapHostPorts); strings.Contains(got, "elements") {
		t.Errorf("a host port outlives its sandbox:\n%s", got)
	}
}

// Other programs' rules and links are left alone.
func TestCleanupKeepsForeignRules(t *testing.T) {
	testhost.Local(t)
	before := listRulesAndLinks(t)
	n := open(t, "polite")
	other := openIn(t, "other cluster", netip.MustParsePrefix("10.244.8.0/24"))
	_, kept := attachSandbox(t, other, "theirs", HostPort{HostPort: 9090, Port: 80})
	attachSandbox(t, n, "ours", HostPort{HostPort: 8080, Port: 80})
	check(t, n.Cleanup(t.Context()))
	if ports, _ := other.Addresses(); ports["theirs"] != kept {
		t.Error("Cleanup took the port of another cluster")
	}
	check(t, other.Cleanup(t.Context()))
	if after := listRulesAndLinks(t); after != before {
		t.Errorf("rules and links before:\n%s\nafter:\n%s", before, after)
	}
}

// Two clusters with the same range would take each other's traffic, so the second gets an error until it has its own.
func TestPodCIDRInUseIsRejected(t *testing.T) {
	first := open(t, "first")
	_, kept := attachSandbox(t, first, "theirs")
	second, err := Open(Config{Cluster: "second", PodCIDR: netip.MustParsePrefix("10.244.7.128/25")})
	check(t, err)
	t.Cleanup(func() {
		check(t, second.Cleanup(context.Background()))
		second.Close()
	})
	before := listRulesAndLinks(t)
	ours := Sandbox{Key: "ours", NetNS: newSandbox(t).ns}
	_, attachErr := second.Attach(t.Context(), ours)
	inUse := netip.PrefixFrom(gateway(podRange), podRange.Bits())
	for doing, err := range map[string]error{"Attach": attachErr, "Sync": second.Sync(t.Context(), nil)} {
		overlap := new(OverlapError)
		if !errors.As(err, &overlap) || overlap.Interface != first.Name() || overlap.Prefix != inUse {
			t.Errorf("%s: %v, want an overlap with %s", doing, err, first.Name())
		}
	}
	if after := listRulesAndLinks(t); after != before {
		t.Errorf("rules and links before:\n%s\nafter:\n%s", before, after)
	}

	// An address that the host gets later does not make the first cluster lose its range.
	run(t, "ip link add late type veth peer name later")
	t.Cleanup(func() { exec.Command("ip", "link", "del", "late").Run() })
	run(t, "ip addr add 10.244.7.200/32 dev late")
	again, err := Open(Config{Cluster: "first", PodCIDR: podRange}) // like a new agent
	check(t, err)
	defer again.Close()
	check(t, again.Sync(t.Context(), nil))
	if ports, err := again.Addresses(); err != nil || ports["theirs"] != kept {
		t.Errorf("ports = %v, %v, want %s as before", ports, err, kept)
	}

	run(t, "ip link del late")
	check(t, first.Cleanup(t.Context()))
	if _, err := second.Attach(t.Context(), ours); err != nil {
		t.Errorf("the range is free now, but Attach fails: %v", err)
	}
}

// listRulesAndLinks returns every rule and link of the host.
func listRulesAndLinks(t *testing.T) string {
	t.Helper()
	rules, err := exec.Command("nft", "-s", "list", "ruleset").Output()
	check(t, err)
	links, err := exec.Command("ip", "-br", "link").Output()
	check(t, err)
	return string(rules) + withoutCarrierState(string(links))
}

// carrier matches the parts of a list of links that depend on their other end. The kernel updates them asynchronously.
var carrier = regexp.MustCompile(`(?m)^(\S+ +)(UP|DOWN|UNKNOWN|LOWERLAYERDOWN) |NO-CARRIER,|,LOWER_UP`)

// withoutCarrierState returns a list of links without their momentary state.
func withoutCarrierState(links string) string { return carrier.ReplaceAllString(links, "$1") }

// A restarted agent may hand out its first address between the removal of a link and the removal of its host ports.
func TestSandboxInheritsNoHostPorts(t *testing.T) {
	n := open(t, "inherit")
	attachSandbox(t, n, "one", HostPort{HostPort: 8080, Port: 80})
	restarted := open(t, "inherit")
	run(t, "ip link delete "+n.names.hostVeth("one"))
	attachSandbox(t, restarted, "two")
	check(t, restarted.Detach(t.Context(), "one"))
	wantNoHostPorts(t, n)
}
