package sockets

import (
	"testing"

	"golang.org/x/sys/unix"
)

// FuzzKernelSockets reads any bytes as the kernel's descriptions of a socket. An accepted one must have an address.
func FuzzKernelSockets(f *testing.F) {
	f.Add([]byte("0100007F:1F90"))
	f.Add(append([]byte{unix.AF_INET}, make([]byte, responseSize)...))
	f.Add(append([]byte{unix.AF_INET6}, make([]byte, responseSize-1)...))
	f.Fuzz(func(t *testing.T, data []byte) {
		if at, ok := parseProcAddress(string(data)); ok && (!at.IsValid() || at.Addr().Is4In6()) {
			t.Errorf("the table has the address %v", at)
		}
		at, err := parseDiagResponse(data)
		if err != nil {
			return
		}
		if c := parseConnection(data); !at.IsValid() || !c.Peer.IsValid() || c.Port != at.Port() {
			t.Errorf("the socket at %v has the connection %+v", at, c)
		}
	})
}
