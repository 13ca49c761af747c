package announce

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
)

// deviceName returns the name of the device that holds the addresses that this node announces. A separate device works
// because the kernel replies to ARP on every device for the addresses of all devices. Network managers own the physical
// devices, but leave this one alone.
func deviceName(cluster string) string {
	sum := sha256.Sum256([]byte(cluster))
	return "ml-" + hex.EncodeToString(sum[:4])
}

// localNetwork is a local network that this host is connected to.
type localNetwork struct {
	prefix netip.Prefix
	link   int // index
}

// Networks returns the local networks of this host in which it can announce addresses.
func Networks() []string {
	found, err := listLocalNetworks()
	if err != nil {
		return nil // the node then announces no address, and reports the error when it first needs to
	}
	var texts []string
	for _, n := range found {
		texts = append(texts, n.prefix.Masked().String())
	}
	slices.Sort(texts)
	return slices.Compact(texts)
}

func listLocalNetworks() (found []localNetwork, err error) {
	addresses, err := netlink.AddrList(nil, netlink.FAMILY_V4)
	if err != nil {
		return nil, fmt.Errorf("list the host's addresses: %w", err)
	}
	for _, a := range addresses {
		ip, ok := netip.AddrFromSlice(a.IP.To4())
		bits, _ := a.Mask.Size()
		link, err := netlink.LinkByIndex(a.LinkIndex)
		if !ok || err != nil || !repliesToARP(link.Attrs()) || bits > 30 { // a /31 has two addresses, both taken
			continue
		}
		found = append(found, localNetwork{netip.PrefixFrom(ip, bits), a.LinkIndex})
	}
	return found, nil
}

// dockerBridgeName matches the bridges that Docker creates, one for each of its networks.
var dockerBridgeName = regexp.MustCompile(`^(docker\d+|br-[0-9a-f]{12})$`)

// repliesToARP reports whether the kernel replies to ARP on a link, even for the addresses of other links. It excludes
// the links of Mainstay and Docker, which do not connect to other hosts.
func repliesToARP(link *netlink.LinkAttrs) bool {
	for _, device := range []string{"all", link.Name} {
		value, err := os.ReadFile("/proc/sys/net/ipv4/conf/" + device + "/arp_ignore")
		if err == nil && strings.TrimSpace(string(value)) != "0" {
			return false
		}
	}
	const noARP = syscall.IFF_NOARP
	ours := strings.HasPrefix(link.Name, "ms-") || strings.HasPrefix(link.Name, "mx-")
	speaksARP := link.Flags&net.FlagBroadcast != 0 && link.RawFlags&noARP == 0
	return !ours && !dockerBridgeName.MatchString(link.Name) && speaksARP && link.Flags&net.FlagUp != 0
}

// hostState is the host's network state, as an Announcer reads and changes it during one sync.
type hostState struct {
	device   string
	link     netlink.Link // the device, nil if it does not exist
	held     map[netip.Addr]bool
	networks []localNetwork // not set by readHostState, since most nodes have nothing to announce
}

func readHostState(device string) (h *hostState, err error) {
	h = &hostState{device: device, held: map[netip.Addr]bool{}}
	h.link, err = netlink.LinkByName(device)
	if errors.As(err, new(netlink.LinkNotFoundError)) {
		h.link = nil
		return h, nil
	}
	if err != nil {
		return nil, fmt.Errorf("find device %s: %w", device, err)
	}
	addresses, err := netlink.AddrList(h.link, netlink.FAMILY_V4)
	if err != nil {
		return nil, fmt.Errorf("list addresses of device %s: %w", device, err)
	}
	for _, a := range addresses {
		if ip, ok := netip.AddrFromSlice(a.IP.To4()); ok {
			h.held[ip] = true
		}
	}
	return h, nil
}

// addAddress adds or renews an address. The kernel removes the address after lifetime. A lifetime of 0 means forever.
func (h *hostState) addAddress(address netip.Addr, lifetime time.Duration) error {
	if h.link == nil {
		if err := h.createDevice(); err != nil {
			return fmt.Errorf("create device %s: %w", h.device, err)
		}
	}
	seconds := int(lifetime.Seconds())
	if err := netlink.AddrReplace(h.link, &netlink.Addr{
		IPNet:       &net.IPNet{IP: address.AsSlice(), Mask: net.CIDRMask(address.BitLen(), address.BitLen())},
		ValidLft:    seconds,
		PreferedLft: seconds,
	}); err != nil {
		return fmt.Errorf("add address %s to device %s: %w", address, h.device, err)
	}
	h.held[address] = true
	return nil
}

func (h *hostState) createDevice() error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = h.device
	if err := netlink.LinkAdd(&netlink.Bridge{LinkAttrs: attrs}); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	var err error
	if h.link, err = netlink.LinkByName(h.device); err != nil {
		return err
	}
	return netlink.LinkSetUp(h.link)
}

func (h *hostState) removeAddress(address netip.Addr) error {
	delete(h.held, address)
	err := netlink.AddrDel(h.link, &netlink.Addr{
		IPNet: &net.IPNet{IP: address.AsSlice(), Mask: net.CIDRMask(address.BitLen(), address.BitLen())},
	})
	if err != nil && !errors.Is(err, syscall.EADDRNOTAVAIL) {
		return fmt.Errorf("remove address %s from device %s: %w", address, h.device, err)
	}
	return nil
}

func (h *hostState) removeDevice() error {
	if h.link == nil {
		return nil
	}
	if err := netlink.LinkDel(h.link); err != nil {
		return fmt.Errorf("remove device %s: %w", h.device, err)
	}
	return nil
}

// Cleanup removes the device of a cluster with all addresses that this node announces. A missing device is not an
// error.
func Cleanup(cluster string) error {
	h, err := readHostState(deviceName(cluster))
	if err != nil {
		return err
	}
	return h.removeDevice()
}

// linksTo returns the links of the networks that an address is in.
func (h *hostState) linksTo(address netip.Addr) (links []int) {
	for _, n := range h.networks {
		if n.prefix.Contains(address) && !slices.Contains(links, n.link) {
			links = append(links, n.link)
		}
	}
	return links
}

// responder is another host that replies to ARP for an address.
type responder struct {
	mac    string
	isNode bool // the host is a node of the cluster
}

// probe returns the addresses for which other hosts reply to ARP.
func (h *hostState) probe(addresses []netip.Addr, peers map[netip.Addr]bool) (map[netip.Addr]responder, error) {
	byLink := map[int][]netip.Addr{}
	for _, address := range addresses {
		for _, link := range h.linksTo(address) {
			byLink[link] = append(byLink[link], address)
		}
	}
	found := map[netip.Addr]responder{}
	for link, list := range byLink {
		socket, err := openARPSocket(link)
		if err != nil {
			return nil, err
		}
		replies, err := socket.probe(list, arpTimeout)
		socket.close()
		if err != nil {
			return nil, err
		}
		nodes := nodeMACs(link, peers)
		for address, mac := range replies {
			found[address] = responder{mac.String(), nodes[mac.String()]}
		}
	}
	return found, nil
}

// nodeMACs returns the MAC addresses of the cluster's nodes on a link. The kernel knows them, since nodes ping each
// other continuously.
func nodeMACs(link int, peers map[netip.Addr]bool) map[string]bool {
	nodes := map[string]bool{}
	entries, _ := netlink.NeighList(link, netlink.FAMILY_V4) // after an error, all hosts count as foreign
	for _, e := range entries {
		if ip, ok := netip.AddrFromSlice(e.IP.To4()); ok && peers[ip] {
			nodes[e.HardwareAddr.String()] = true
		}
	}
	return nodes
}

// sendGratuitousARP notifies all neighbours that this host now has the address.
func (h *hostState) sendGratuitousARP(address netip.Addr) error {
	for _, link := range h.linksTo(address) {
		socket, err := openARPSocket(link)
		if err != nil {
			return err
		}
		err = socket.sendGratuitous(address)
		socket.close()
		if err != nil {
			return err
		}
	}
	return nil
}
