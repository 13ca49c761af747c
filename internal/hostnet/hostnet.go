// Package hostnet finds the IPv4 networks that a host uses, and from which a cluster's address ranges would cut it off.
// It changes nothing. Start at Scan.
package hostnet

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
)

// Use is a network that the host needs.
type Use struct {
	Prefix netip.Prefix
	Text   string // such as "the address 10.0.0.5/24 of eth0"
	// IsGuess marks a route to a whole block such as 10.0.0.0/8, which says little about the addresses in use.
	IsGuess bool
}

// Host is the result of Scan.
type Host struct {
	Uses       []Use // without those of Mainstay
	HasCluster bool  // the host has links of Mainstay
}

// ownLink matches the links that node/network/podnet creates.
var ownLink = regexp.MustCompile(`^(m[sxw]-[0-9a-f]{8}|mv[0-9a-f]{13})$`)

// Scan reads the host's addresses and nameservers, and on Linux its routes.
func Scan() (h Host, err error) {
	links, err := net.Interfaces()
	if err != nil {
		return Host{}, fmt.Errorf("list the host's links: %w", err)
	}
	names := map[int]string{}
	for _, link := range links {
		names[link.Index] = link.Name
		if ownLink.MatchString(link.Name) {
			h.HasCluster = true
		} else {
			h.Uses = append(h.Uses, addressesOf(link)...)
		}
	}
	routes, err := listRoutes(names)
	h.Uses = slices.Concat(h.Uses, routes, nameservers())
	return h, err
}

func addressesOf(link net.Interface) (uses []Use) {
	addresses, _ := link.Addrs() // the link may be gone
	for _, address := range addresses {
		if prefix, err := netip.ParsePrefix(address.String()); err == nil {
			uses = append(uses, Use{Prefix: prefix, Text: fmt.Sprintf("the address %s of %s", prefix, link.Name)})
		}
	}
	return uses
}

var nameserverLine = regexp.MustCompile(`(?m)^nameserver\s+([0-9.]+)`)

func nameservers() (uses []Use) {
	for _, path := range []string{"/etc/resolv.conf", "/run/systemd/resolve/resolv.conf"} {
		text, _ := os.ReadFile(path) // either may be missing
		for _, found := range nameserverLine.FindAllStringSubmatch(string(text), -1) {
			if prefix, err := netip.ParsePrefix(found[1] + "/32"); err == nil {
				uses = append(uses, Use{Prefix: prefix, Text: "the nameserver " + found[1]})
			}
		}
	}
	return uses
}

// WithoutGuesses returns the host without the uses that are guesses.
func (h Host) WithoutGuesses() Host {
	h.Uses = slices.DeleteFunc(slices.Clone(h.Uses), func(u Use) bool { return u.IsGuess })
	return h
}
