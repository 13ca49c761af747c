package relay

import (
	"bytes"
	"crypto/sha256"
	"math/rand/v2"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// Frontend is what a client connects to.
type Frontend struct {
	Address  netip.Addr      `json:"address,omitzero"` // zero: all addresses of the node
	Protocol corev1.Protocol `json:"protocol"`
	Number   uint16          `json:"number"`
}

// Port is a frontend with its targets. A client needs the permission of both the Port and a Target.
type Port struct {
	Frontend
	Clients Clients  `json:"clients,omitempty"`
	Sticky  bool     `json:"sticky,omitempty"` // a client keeps getting the same target
	Targets []Target `json:"targets,omitempty"`
}

// Target is an IPv4 address to which connections are forwarded.
type Target struct {
	Address netip.AddrPort `json:"address"`
	Clients Clients        `json:"clients,omitempty"`
}

// Clients lists who may connect. An empty list admits nobody.
type Clients []Range

// Range is a range of addresses with exceptions.
type Range struct {
	Prefix netip.Prefix   `json:"prefix"`
	Except []netip.Prefix `json:"except,omitempty"`
}

// Admits reports whether a client may connect.
func (c Clients) Admits(client netip.Addr) bool {
	contains := func(p netip.Prefix) bool { return p.Contains(client) }
	return slices.ContainsFunc(c, func(r Range) bool {
		return contains(r.Prefix) && !slices.ContainsFunc(r.Except, contains)
	})
}

// portIndex holds the ports that are served. It is immutable.
type portIndex map[Frontend]Port

func newPortIndex(ports []Port) portIndex {
	index := portIndex{}
	for _, p := range ports {
		index[p.Frontend] = p
	}
	return index
}

// find returns the Port that serves a destination, or the zero Port, which admits nobody.
func (index portIndex) find(protocol corev1.Protocol, to netip.AddrPort) Port {
	if p, ok := index[Frontend{Address: to.Addr(), Protocol: protocol, Number: to.Port()}]; ok {
		return p
	}
	return index[Frontend{Protocol: protocol, Number: to.Port()}]
}

// targetsFor returns the targets that a client may reach.
func (p Port) targetsFor(client netip.Addr) (allowed []netip.AddrPort) {
	if !p.Clients.Admits(client) {
		return nil
	}
	for _, t := range p.Targets {
		if t.Clients.Admits(client) {
			allowed = append(allowed, t.Address)
		}
	}
	return allowed
}

// choose returns the target of a new connection. ok is false if the client may reach none.
func (p Port) choose(client netip.Addr) (target netip.AddrPort, ok bool) {
	allowed := p.targetsFor(client)
	switch {
	case len(allowed) == 0:
		return netip.AddrPort{}, false
	case p.Sticky:
		return preferredBy(client, allowed), true
	}
	return allowed[rand.IntN(len(allowed))], true
}

// preferredBy chooses a target by rendezvous hashing. That needs no state, and moves few clients if the targets change.
func preferredBy(client netip.Addr, targets []netip.AddrPort) netip.AddrPort {
	score := func(target netip.AddrPort) []byte {
		sum := sha256.Sum256(target.Addr().AppendTo(client.AsSlice()))
		return sum[:]
	}
	return slices.MaxFunc(targets, func(a, b netip.AddrPort) int { return bytes.Compare(score(a), score(b)) })
}
