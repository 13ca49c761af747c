package feed

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/router"
	"github.com/mainstay-cluster/mainstay/test/testport"
)

// hasRouters returns a check that these routers run, each with its number and whether it has a relay.
func hasRouters(t *testing.T, f *Feed, n *nodeproto.Network, want string) func() string {
	return func() string {
		_ = f.Apply(t.Context(), n, nodeproto.NetworkChange{}) // without root, a relay cannot open its sockets
		routers, _ := f.Processes.Routers(t.Context())
		got := ""
		for _, r := range routers {
			got += fmt.Sprint(r.Number, r.Relay.IsValid())
		}
		if got != want {
			return "routers: " + got
		}
		return ""
	}
}

func TestP17RouterHasRelayOnlyWithIPv6(t *testing.T) {
	f, _ := startFeed(t, newFakeProcesses(t))
	port := int32(testport.Reserve(t).Port())
	n := newNetwork(port, startTextBackend(t, "one"))
	for i, isOn := range []bool{false, true, false} {
		n.Settings.IPv6 = isOn
		_ = f.Apply(t.Context(), n, nodeproto.NetworkChange{Full: true}) // see hasRouters
		eventually(t, "the router is replaced", hasRouters(t, f, n, fmt.Sprint(i+1, isOn)))
		eventually(t, "the host is served", respondsWith(port, "one"))
	}
}

func TestP17RelayOpensNoHTTPPortOnOtherNodes(t *testing.T) {
	f, _ := startFeed(t, newFakeProcesses(t))
	port := int32(testport.Reserve(t).Port())
	n := newNetwork(port, startTextBackend(t, "one"))
	n.Peers["n1"] = nodeproto.Peer{Name: "n1"}
	n.Settings.IPv6 = true
	_ = f.Apply(t.Context(), n, nodeproto.NetworkChange{Full: true}) // see hasRouters
	eventually(t, "a router has an update", func() string {
		status, err := router.NewClient(f.Dir, 1).Status(t.Context())
		if status.Version == 0 {
			return fmt.Sprint("it has none: ", err)
		}
		return ""
	})
	eventually(t, "the router has a relay", hasRouters(t, f, n, "1 true"))
	if get(port) == "one" {
		t.Error("the host is served")
	}
	n.Settings.IPv6 = false
	eventually(t, "the router is removed", hasRouters(t, f, n, ""))
}

func TestP15RouterWithoutItsRelayIsReported(t *testing.T) {
	f := New(Config{Relay: testRelay})
	f.timing.start = 0
	f.needsRelay = true
	for _, hasRelay := range []bool{false, true} {
		err := f.recordStatuses([]router.Status{{HasRelay: hasRelay}}, []error{nil}, true)
		if (err == nil) != hasRelay {
			t.Errorf("it has a relay: %t; the error is %v", hasRelay, err)
		}
	}
}

// testRelay lets the kernel choose the port. Nothing connects to it.
var testRelay = netip.MustParseAddrPort("[::1]:0")
