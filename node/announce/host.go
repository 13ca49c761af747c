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

// deviceOf returns the name of the device that holds the addresses for which this node answers. The kernel answers ARP
// on every device for the addresses of all devices, and programs that manage the real devices leave ours alone.
func deviceOf(cluster string) string {
	sum := sha256.Sum256([]byte(cluster))
	return "ml-" + hex.EncodeToString(sum[:4])
}

// network is a local network that this host is connected to.
type network struct {
	prefix netip.Prefix
	link   int // index
}

// Networks returns the local networks of this host in which it could answer for other addresses.
func Networks() []string {
	found, err := networks()
	if err != nil {
		return nil // the node then answers for no address, and says why at the first one
	}
	var texts []string
	for _, n := range found {
		texts = append(texts, n.prefix.Masked().String())
	}
	slices.Sort(texts)
	return slices.Compact(texts)
}

func networks() (found []network, err error) {
	addresses, err := netlink.AddrList(nil, netlink.FAMILY_V4)
	if err != nil {
		return nil, fmt.Errorf("list the host's addresses: %w", err)
	}
	for _, a := range addresses {
		ip, ok := netip.AddrFromSlice(a.IP.To4())
		bits, _ := a.Mask.Size()
		link, err := netlink.LinkByIndex(a.LinkIndex)
		if !ok || err != nil || !answers(link.Attrs()) || bits > 30 { // a /31 has two addresses, both taken
			continue
		}
		found = append(found, network{netip.PrefixFrom(ip, bits), a.LinkIndex})
	}
	return found, nil
}

// dockers matches the bridges that Docker makes, one for each of its networks.
var dockers = regexp.MustCompile(`^(docker\d+|br-[0-9a-f]{12})$`)

// answers reports whether the kernel answers ARP on a link, even for the addresses of other links. It excludes the
// links of Mainstay and Docker, which lead to no other machine.
func answers(link *netlink.LinkAttrs) bool {
	for _, of := range []string{"all", link.Name} {
		value, err := os.ReadFile("/proc/sys/net/ipv4/conf/" + of + "/arp_ignore")
		if err == nil && strings.TrimSpace(string(value)) != "0" {
			return false
		}
	}
	const noARP = syscall.IFF_NOARP
	ours := strings.HasPrefix(link.Name, "ms-") || strings.HasPrefix(link.Name, "mx-")
	speaksARP := link.Flags&net.FlagBroadcast != 0 && link.RawFlags&noARP == 0
	return !ours && !dockers.MatchString(link.Name) && speaksARP && link.Flags&net.FlagUp != 0
}

// host is the machine's network state, as an Announcer reads and changes it during one step.
type host struct {
	device   string
	own      netlink.Link // the device, nil if it does not exist
	held     map[netip.Addr]bool
	networks []network
}

func look(device string) (*host, error) {
	h := &host{device: device, held: map[netip.Addr]bool{}}
	var err error
	if h.networks, err = networks(); err != nil {
		return nil, err
	}
	h.own, err = netlink.LinkByName(device)
	if errors.As(err, new(netlink.LinkNotFoundError)) {
		h.own = nil
		return h, nil
	}
	if err != nil {
		return nil, fmt.Errorf("look for device %s: %w", device, err)
	}
	addresses, err := netlink.AddrList(h.own, netlink.FAMILY_V4)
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

// hold makes the kernel answer for an address until the lease expires, or forever if lease is 0.
func (h *host) hold(address netip.Addr, lease time.Duration) error {
	if h.own == nil {
		if err := h.makeDevice(); err != nil {
			return fmt.Errorf("make device %s: %w", h.device, err)
		}
	}
	seconds := int(lease.Seconds())
	if err := netlink.AddrReplace(h.own, &netlink.Addr{
		IPNet:       &net.IPNet{IP: address.AsSlice(), Mask: net.CIDRMask(address.BitLen(), address.BitLen())},
		ValidLft:    seconds,
		PreferedLft: seconds,
	}); err != nil {
		return fmt.Errorf("add address %s to device %s: %w", address, h.device, err)
	}
	h.held[address] = true
	return nil
}

func (h *host) makeDevice() error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = h.device
	if err := netlink.LinkAdd(&netlink.Bridge{LinkAttrs: attrs}); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	var err error
	if h.own, err = netlink.LinkByName(h.device); err != nil {
		return err
	}
	return netlink.LinkSetUp(h.own)
}

func (h *host) drop(address netip.Addr) error {
	delete(h.held, address)
	err := netlink.AddrDel(h.own, &netlink.Addr{
		IPNet: &net.IPNet{IP: address.AsSlice(), Mask: net.CIDRMask(address.BitLen(), address.BitLen())},
	})
	if err != nil && !errors.Is(err, syscall.EADDRNOTAVAIL) {
		return fmt.Errorf("remove address %s from device %s: %w", address, h.device, err)
	}
	return nil
}

func (h *host) removeDevice() error {
	if h.own == nil {
		return nil
	}
	if err := netlink.LinkDel(h.own); err != nil {
		return fmt.Errorf("remove device %s: %w", h.device, err)
	}
	return nil
}

// Cleanup removes the device of a cluster with all addresses that this node answers for. A missing device is not an
// error.
func Cleanup(cluster string) error {
	h, err := look(deviceOf(cluster))
	if err != nil {
		return err
	}
	return h.removeDevice()
}

// linksTo returns the links of the networks that an address is in.
func (h *host) linksTo(address netip.Addr) (links []int) {
	for _, n := range h.networks {
		if n.prefix.Contains(address) && !slices.Contains(links, n.link) {
			links = append(links, n.link)
		}
	}
	return links
}

// neighbour is another machine that answers for an address.
type neighbour struct {
	hardware string
	known    bool // it is a node of the cluster
}

// ask returns the addresses for which other machines answer.
func (h *host) ask(addresses []netip.Addr, peers map[netip.Addr]bool) (map[netip.Addr]neighbour, error) {
	byLink := map[int][]netip.Addr{}
	for _, address := range addresses {
		for _, link := range h.linksTo(address) {
			byLink[link] = append(byLink[link], address)
		}
	}
	found := map[netip.Addr]neighbour{}
	for link, list := range byLink {
		w, err := openWire(link)
		if err != nil {
			return nil, err
		}
		answers, err := w.ask(list, answerWithin)
		w.close()
		if err != nil {
			return nil, err
		}
		nodes := hardwareOf(link, peers)
		for address, hardware := range answers {
			found[address] = neighbour{hardware.String(), nodes[hardware.String()]}
		}
	}
	return found, nil
}

// hardwareOf returns the hardware addresses of the cluster's nodes on a link. The kernel knows them, since nodes ping
// each other all the time.
func hardwareOf(link int, peers map[netip.Addr]bool) map[string]bool {
	nodes := map[string]bool{}
	entries, _ := netlink.NeighList(link, netlink.FAMILY_V4) // after an error, all machines count as strangers
	for _, e := range entries {
		if ip, ok := netip.AddrFromSlice(e.IP.To4()); ok && peers[ip] {
			nodes[e.HardwareAddr.String()] = true
		}
	}
	return nodes
}

// announce tells all neighbours that this machine now has the address.
func (h *host) announce(address netip.Addr) error {
	for _, link := range h.linksTo(address) {
		w, err := openWire(link)
		if err != nil {
			return err
		}
		err = w.announce(address)
		w.close()
		if err != nil {
			return err
		}
	}
	return nil
}
