package podnet

import (
	"crypto/sha256"
	"encoding/hex"
	"net"
	"net/netip"
	"strconv"

	"github.com/mainstay-cluster/mainstay/node/network/iptables"
	"github.com/mainstay-cluster/mainstay/node/network/nft"
)

// gatewayPrefix begins the name of every cluster's gateway interface.
const gatewayPrefix = "ms-"

// vethPrefix begins the name of the host's end of every Pod's link, in all clusters.
const vethPrefix = "mv"

// wireGuardPrefix begins the name of every cluster's WireGuard device.
const wireGuardPrefix = "mw-"

// hostNames holds the names of a cluster's devices and tables on a host. They are derived from the cluster ID alone, so
// that two clusters can share a host and a restarted agent finds its devices and tables again.
type hostNames struct {
	gateway    string // the device with the gateway's address, and the nftables table
	vethPrefix string // prefix of the host's ends of Pods' links
	tunnel     string // the VXLAN device
	wireGuard  string // the WireGuard device

	encryptionTable string // in nftables
	forwardChain    string // in iptables
	// vni is the cluster's VXLAN network identifier and the metric of its routes. Our routes are recognized by protocol
	// and metric.
	vni int
}

func namesForCluster(cluster string) hostNames {
	number, err := strconv.ParseUint(digest(cluster, 6), 16, 24)
	if err != nil {
		panic("podnet: a digest is not hexadecimal: " + err.Error())
	}
	return hostNames{
		gateway:    gatewayPrefix + digest(cluster, 8),
		vethPrefix: vethPrefix + digest(cluster, 4),
		tunnel:     "mx-" + digest(cluster, 8),
		wireGuard:  wireGuardPrefix + digest(cluster, 8),
		vni:        max(1, int(number)), // 0 is the default metric, which other routes have

		encryptionTable: nft.TableName(cluster, "wireguard"),
		forwardChain:    iptables.ClusterPrefix + digest(cluster, 8),
	}
}

// routingTable returns the number of the cluster's own routing table.
func (n hostNames) routingTable() int { return routeProtocol<<24 | n.vni }

// mark returns the cluster's value for the bits of markMask. It is neither 0 nor plainMark.
func (n hostNames) mark() uint32 { return uint32(1+n.vni%(markMask>>24-1)) << 24 }

// hostVeth returns the name of the host's end of a sandbox's link. It has 15 bytes, the kernel's limit.
func (n hostNames) hostVeth(key string) string { return n.vethPrefix + digest(key, 9) }

func digest(s string, length int) string {
	sum := sha256.Sum256([]byte(s))
	return hex.EncodeToString(sum[:])[:length]
}

// macForIP derives a MAC address from an IP address. Every node can compute it, and neighbour tables stay valid when an
// IP address is reused.
func macForIP(address netip.Addr) net.HardwareAddr {
	tail := address.AsSlice()
	if !address.Is4() {
		sum := sha256.Sum256(tail)
		tail = sum[:4]
	}
	return append(net.HardwareAddr{0x0a, 0x6d}, tail...) // 0x0a: locally administered, unicast
}
