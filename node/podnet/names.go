package podnet

import (
	"crypto/sha256"
	"encoding/hex"
	"net"
	"net/netip"
	"strconv"
)

// names holds the names of a cluster's devices and tables on a host. They follow from the cluster's id alone, so that
// two clusters can share a host and a new agent finds what an earlier one made.
type names struct {
	gateway string // the device with the gateway's address, and the nftables table
	ports   string // prefix of the host's ends of Pods' links
	tunnel  string // the VXLAN device
	// number is the cluster's VXLAN network identifier and the metric of its routes. Our routes are recognised by
	// protocol and metric.
	number int
}

func namesOf(cluster string) names {
	number, err := strconv.ParseUint(digest(cluster, 6), 16, 24)
	if err != nil {
		panic("podnet: a digest is not hexadecimal: " + err.Error())
	}
	return names{
		gateway: "ms-" + digest(cluster, 8),
		ports:   "mv" + digest(cluster, 4),
		tunnel:  "mx-" + digest(cluster, 8),
		number:  max(1, int(number)), // 0 is the default metric, which other routes have
	}
}

// port returns the name of the host's end of a sandbox's link. It has 15 bytes, the kernel's limit.
func (n names) port(key string) string { return n.ports + digest(key, 9) }

func digest(s string, length int) string {
	sum := sha256.Sum256([]byte(s))
	return hex.EncodeToString(sum[:])[:length]
}

// hardwareAddress derives a MAC address from an IP address. Every node can compute it, and neighbour tables stay right
// when an IP address is used again.
func hardwareAddress(address netip.Addr) net.HardwareAddr {
	tail := address.AsSlice()
	if !address.Is4() {
		sum := sha256.Sum256(tail)
		tail = sum[:4]
	}
	return append(net.HardwareAddr{0x0a, 0x6d}, tail...) // 0x0a: locally administered, unicast
}
