package testport

import (
	"errors"
	"net"
	"net/http"
	"net/netip"
	"syscall"
	"testing"
)

func wantRefused(t *testing.T, network, address string) {
	t.Helper()
	conn, err := net.Dial(network, address)
	if err == nil {
		defer conn.Close()
		if _, err = conn.Write([]byte("x")); err == nil && network == "udp" {
			_, err = conn.Read(make([]byte, 1))
		}
	}
	if !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("%s %s: %v, want a refusal", network, address, err)
	}
}

func TestReservedAddressRefusesUnlessTheTestListens(t *testing.T) {
	address := Reserve(t).String()
	for range 2 {
		wantRefused(t, "tcp", address)
		listener, err := net.Listen("tcp", address)
		check(t, err)
		conn, err := net.Dial("tcp", address)
		check(t, err)
		check(t, errors.Join(conn.Close(), listener.Close()))
	}
}

// The kernel chooses among about 28,000 ports. Without reservations, these numbers would give ten collisions or more.
const reservations, draws = 200, 2000

func TestReservedPortIsNotHandedOut(t *testing.T) {
	reserved := map[uint16]bool{}
	for range reservations {
		server := NewServer(t, http.NotFoundHandler())
		server.Close()
		reserved[portOf(server.Listener.Addr())] = true
	}
	for range draws {
		for _, address := range drawTCP(t) {
			if reserved[portOf(address)] {
				t.Fatalf("the kernel handed out %s", address)
			}
		}
	}
}

// drawTCP returns the addresses that the kernel chooses for a listener and for a connection to it.
func drawTCP(t *testing.T) []net.Addr {
	listener := listenOnAnyPort(t)
	defer listener.Close() // resets the connection, so that no port stays in TIME_WAIT
	conn, err := net.Dial("tcp", listener.Addr().String())
	check(t, err)
	defer conn.Close()
	return []net.Addr{listener.Addr(), conn.LocalAddr()}
}

func listenOnAnyPort(t *testing.T) net.Listener {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	return listener
}

func TestReservedUDPPortIsNotHandedOut(t *testing.T) {
	reserved := map[uint16]bool{}
	var port uint16
	for range reservations {
		port = ReserveWithUDP(t)
		reserved[port] = true
	}
	for range draws {
		conn, err := net.DialUDP("udp4", nil, &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: int(port)})
		check(t, err)
		check(t, conn.Close())
		if reserved[portOf(conn.LocalAddr())] {
			t.Fatalf("the kernel handed out %s", conn.LocalAddr())
		}
	}
}

func TestReservedUDPPortIsFreeOnOtherAddresses(t *testing.T) {
	address := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.2"), ReserveWithUDP(t)).String()
	wantRefused(t, "udp", address)
	socket, err := net.ListenPacket("udp", address)
	check(t, err)
	check(t, socket.Close())
}

func portOf(address net.Addr) uint16 { return netip.MustParseAddrPort(address.String()).Port() }
