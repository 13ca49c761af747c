package servicenat

import (
	"encoding/binary"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/mainstay-cluster/mainstay/node/network/nft"
)

// element is one entry of a map or set.
type element = nft.Element

// rawAddress returns an address as the kernel stores it in a key or value. The functions below encode the other fields.
func rawAddress(a netip.Addr) string {
	raw := a.As4()
	return string(raw[:])
}

func rawPort(port uint16) string { return nft.Field(byte(port>>8), byte(port)) }

// rawEndpointIndex returns an endpoint's number as the rules generate it with numgen: in host byte order.
func rawEndpointIndex(number int) string {
	return string(binary.NativeEndian.AppendUint32(nil, uint32(number)))
}

func rawTarget(to netip.AddrPort) string { return rawAddress(to.Addr()) + rawPort(to.Port()) }

// raw returns the frontend's key in the maps. The key of a node port has no address.
func (f frontend) raw() string {
	protocol := byte(unix.IPPROTO_TCP)
	if f.protocol == "udp" {
		protocol = unix.IPPROTO_UDP
	}
	key := nft.Field(protocol) + rawPort(f.port)
	if f.address.IsValid() {
		key = rawAddress(f.address) + key
	}
	return key
}
