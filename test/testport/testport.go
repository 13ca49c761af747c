// Package testport reserves loopback ports for tests. The kernel may give a closed port to any other listener or
// outgoing connection, also in another process. So a test needs a reserved port if it expects connections to be
// refused, binds the port later, or stops a server before it ends. It needs Linux, but not root. Start at Reserve.
package testport

import (
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"syscall"
	"testing"
)

// Reserve returns a TCP address on 127.0.0.1 that refuses connections. Until the test ends, the kernel does not hand
// its port out as an ephemeral port. A listener that sets SO_REUSEADDR, as Go's do, can still bind it explicitly.
func Reserve(t testing.TB) netip.AddrPort {
	t.Helper()
	// The socket is bound, but never listens.
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	check(t, err)
	t.Cleanup(func() { _ = syscall.Close(fd) })
	check(t, syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1))
	loopback := [4]byte{127, 0, 0, 1}
	check(t, syscall.Bind(fd, &syscall.SockaddrInet4{Addr: loopback}))
	bound, err := syscall.Getsockname(fd)
	check(t, err)
	return netip.AddrPortFrom(netip.AddrFrom4(loopback), uint16(bound.(*syscall.SockaddrInet4).Port))
}

// ReserveWithUDP reserves a port for both TCP and UDP. A UDP socket cannot be bound without receiving, so the port is
// for servers on loopback addresses other than 127.0.0.1.
func ReserveWithUDP(t testing.TB) uint16 {
	t.Helper()
	for {
		address := Reserve(t)
		socket, err := net.ListenUDP("udp4", net.UDPAddrFromAddrPort(address))
		if errors.Is(err, syscall.EADDRINUSE) {
			continue // the kernel chose the port for TCP alone
		}
		check(t, err)
		t.Cleanup(func() { _ = socket.Close() })
		return address.Port()
	}
}

// Listen listens on a reserved address, which refuses connections once the listener is closed. The listener is closed
// when the test ends, at the latest.
func Listen(t testing.TB) net.Listener {
	t.Helper()
	listener, err := net.Listen("tcp", Reserve(t).String())
	check(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	return listener
}

// NewServer is like httptest.NewServer, but on a reserved address. The server is closed when the test ends, at the
// latest.
func NewServer(t testing.TB, handler http.Handler) *httptest.Server {
	t.Helper()
	server := NewUnstartedServer(t, handler)
	server.Start()
	return server
}

// NewTLSServer is like NewServer, with TLS.
func NewTLSServer(t testing.TB, handler http.Handler) *httptest.Server {
	t.Helper()
	server := NewUnstartedServer(t, handler)
	server.StartTLS()
	return server
}

// NewUnstartedServer is like NewServer, but the caller starts the server.
func NewUnstartedServer(t testing.TB, handler http.Handler) *httptest.Server {
	t.Helper()
	server := &httptest.Server{Listener: Listen(t), Config: &http.Server{Handler: handler}}
	t.Cleanup(server.Close)
	return server
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("reserve a port: %v", err)
	}
}
