package runtimetest

import (
	"errors"
	"net/netip"
	"time"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Ports returns a Behaviour.Listens for a program that always listens on these ports of 0.0.0.0, and on no others.
func Ports(ports ...uint16) func(time.Duration) []netip.AddrPort {
	var sockets []netip.AddrPort
	for _, port := range ports {
		sockets = append(sockets, netip.AddrPortFrom(netip.IPv4Unspecified(), port))
	}
	return func(time.Duration) []netip.AddrPort { return sockets }
}

// Listening implements runtime.Engine. It is unsupported unless a running container of the Pod has Behaviour.Listens.
// Calls does not list it.
func (f *Fake) Listening(s runtime.Sandbox) (sockets []netip.AddrPort, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	pod := f.pods[s.UID]
	if pod == nil {
		return nil, runtime.ErrNotFound
	}
	err = errors.ErrUnsupported
	for _, c := range pod.containers {
		if c.State == runtime.Running && c.behaviour.Listens != nil {
			sockets = append(sockets, c.behaviour.Listens(time.Since(c.Started))...)
			err = nil
		}
	}
	return sockets, err
}

// Connections implements runtime.Engine. Calls does not list it.
func (f *Fake) Connections(s runtime.Sandbox) (all []runtime.Connection, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	pod := f.pods[s.UID]
	if pod == nil {
		return nil, runtime.ErrNotFound
	}
	for _, c := range pod.containers {
		if c.State == runtime.Running && c.behaviour.Connects {
			all = append(all, runtime.Connection{Port: 40000, Peer: netip.MustParseAddr("192.0.2.1")})
		}
	}
	return all, nil
}
