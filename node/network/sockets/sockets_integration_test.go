//go:build integration

package sockets

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	goruntime "runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/mainstay-cluster/mainstay/node/runtime"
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

// namespaceWithListeners returns a new network namespace with sockets of each sort.
func namespaceWithListeners(t testing.TB) (ns *os.File) {
	keep := func(c io.Closer, err error) {
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
	}
	testhost.InNetNS(t, testhost.NewNetNS(t), func() {
		err := netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "lo"}})
		if err != nil {
			t.Fatal(err)
		}
		keep(net.Listen("tcp4", "0.0.0.0:80"))
		keep(net.Listen("tcp", "[::]:81"))
		keep(net.Listen("tcp6", "[::]:82"))
		keep(net.Listen("tcp", "127.0.0.1:83"))
		keep(net.Listen("tcp", "[::1]:84"))
		keep(net.ListenPacket("udp", ":85"))
		keep(net.Dial("tcp", "127.0.0.1:80"))
		ns, err = os.Open("/proc/thread-self/ns/net")
		keep(ns, err)
	})
	return ns
}

func TestListeningInListsOnlyTCPListeners(t *testing.T) {
	got, err := ListeningIn(namespaceWithListeners(t))
	slices.SortFunc(got, netip.AddrPort.Compare)
	const want = "[0.0.0.0:80 0.0.0.0:81 127.0.0.1:83 [::]:82 [::1]:84]"
	if err != nil || fmt.Sprint(got) != want {
		t.Errorf("sockets = %v, %v, want %s", got, err, want)
	}
}

func TestConnectionsInIgnoresLoopbackAndRefusedAttempts(t *testing.T) {
	ns := namespaceWithListeners(t)
	expect := func(when string, want bool) {
		got, err := ConnectionsIn(ns)
		isAccepted := func(c runtime.Connection) bool { return c.Port == 80 && c.Peer.String() == "192.0.2.1" }
		if (len(got) > 0) != want || slices.ContainsFunc(got, isAccepted) != want || err != nil {
			t.Errorf("%s: got %v, %v", when, got, err)
		}
	}
	expect("with a connection on loopback", false)
	testhost.InNetNS(t, netns.NsHandle(ns.Fd()), func() {
		address, _ := netlink.ParseAddr("192.0.2.1/32")
		if err := netlink.AddrAdd(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "lo"}}, address); err != nil {
			t.Fatal(err)
		}
		if _, err := net.Dial("tcp", "192.0.2.1:79"); err == nil {
			t.Fatal("nothing listens there")
		}
		expect("after a refused attempt", false)
		conn, err := net.Dial("tcp", "192.0.2.1:80")
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		expect("with a connection", true)
	})
}

func TestConnectionsInTellsARequestFromAnIdleConnection(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ns := namespaceWithListeners(t)
	testhost.InNetNS(t, netns.NsHandle(ns.Fd()), func() {
		address, _ := netlink.ParseAddr("192.0.2.1/32")
		check(netlink.AddrAdd(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "lo"}}, address))
		listener, err := net.Listen("tcp4", "192.0.2.1:90")
		check(err)
		defer listener.Close()
		client, err := net.Dial("tcp", "192.0.2.1:90")
		check(err)
		defer client.Close()
		server, err := listener.Accept()
		check(err)
		defer server.Close()
		for i, from := range []net.Conn{client, server, client, server} {
			_, err = from.Write([]byte{0})
			check(err)
			_, err = map[net.Conn]net.Conn{client: server, server: client}[from].Read(make([]byte, 1))
			check(err)
			time.Sleep(20 * time.Millisecond) // the kernel counts time in ticks of up to 10 ms
			all, err := ConnectionsIn(ns)
			check(err)
			isWaiting := slices.ContainsFunc(all, func(c runtime.Connection) bool { return c.AwaitsResponse })
			hasSent := func(c runtime.Connection) bool { return c.Port == 90 && c.Sent == uint32(i+1)/2 }
			isResponding := slices.ContainsFunc(all, func(c runtime.Connection) bool { return c.IsResponding })
			if isWaiting != (from == client) || isResponding == isWaiting || !slices.ContainsFunc(all, hasSent) {
				t.Errorf("after message %d: %+v", i, all)
			}
		}
	})
}

func BenchmarkListeningIn(b *testing.B) {
	ns := namespaceWithListeners(b)
	for b.Loop() {
		if _, err := ListeningIn(ns); err != nil {
			b.Fatal(err)
		}
	}
}

func TestSockDiagListsTheSameSocketsAsProc(t *testing.T) {
	ns := namespaceWithListeners(t)
	goruntime.LockOSThread() // never unlocked, so that the thread ends with the test
	if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	want, _ := readProcTables("tcp", stateListen)
	got, err := dumpListening()
	if err != nil || len(got) == 0 || !slices.Equal(got, want) {
		t.Errorf("got %v (%v), want %v", got, err, want)
	}
}
