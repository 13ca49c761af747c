// Package netguard knows the addresses that a repository's content must never make a server connect to.
package netguard

import (
	"net/netip"
	"slices"
)

// metadataAddresses are the addresses of clouds' metadata services that are not link-local.
var metadataAddresses = []netip.Addr{
	netip.MustParseAddr("100.100.100.200"),
	netip.MustParseAddr("168.63.129.16"),
	netip.MustParseAddr("fd00:ec2::254"),
	netip.MustParseAddr("fd20:ce::254"),
}

// IsForbidden reports whether an address is link-local, unspecified, multicast or that of a metadata service.
func IsForbidden(ip netip.Addr) bool {
	ip = ip.Unmap().WithZone("")
	return ip.IsUnspecified() || ip.IsLinkLocalUnicast() || ip.IsMulticast() || slices.Contains(metadataAddresses, ip)
}
