//go:build integration

package sockets

import (
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

func TestOwnersNamesProcesses(t *testing.T) {
	comm, err := os.ReadFile("/proc/self/comm")
	if err != nil {
		t.Fatal(err)
	}
	me := strings.TrimSpace(string(comm))
	ns := testhost.NewNetNS(t)
	testhost.InNetNS(t, ns, func() {
		listen := func(network, address string) {
			t.Helper()
			if strings.HasPrefix(network, "udp") {
				socket, err := net.ListenPacket(network, address)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { socket.Close() })
				return
			}
			socket, err := net.Listen(network, address)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { socket.Close() })
		}
		listen("tcp4", "0.0.0.0:80")
		listen("tcp", "[::]:81")
		listen("udp4", "0.0.0.0:53")
		wanted := map[string]bool{"80/TCP": true, "81/TCP": true, "53/UDP": true, "53/TCP": true, "82/TCP": true}
		users, err := new(Owners).List()
		if err != nil {
			t.Fatal(err)
		}
		for port := range wanted {
			want := me
			if port == "53/TCP" || port == "82/TCP" {
				want = ""
			}
			got := users.At(netip.MustParseAddr("192.0.2.1"), port)
			if got != want {
				t.Errorf("%s is used by %q, want %q", port, got, want)
			}
		}
	})
}
