package podnet

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
)

const (
	ipForward = "/proc/sys/net/ipv4/ip_forward"
	ipv4Conf  = "/proc/sys/net/ipv4/conf/"
	// These suffixes of the gateway's alias tell Cleanup what to turn off. Only earlier releases set ip_forward.
	linksDidNotForward = " forwarding=0"
	forwardingWasOff   = " ip_forward=0"

	// unpublishedMark is the bit of connections from outside the cluster to a Pod's address or a ClusterIP.
	unpublishedMark = "0x20000"
)

// othersForwardIPv4 reports whether Docker or the host's owner has turned on forwarding.
func othersForwardIPv4() bool {
	value, _ := os.ReadFile(ipForward)
	return strings.TrimSpace(string(value)) != "0"
}

// transitRules returns the rules for forwarded traffic that is not the cluster's own.
func (t *natTable) transitRules() []string {
	pods := t.config.ClusterCIDR.Masked().String()
	fromOutside := fmt.Sprintf("ct state new iifname != %s* iifname != { %s, %s } ip saddr != %s ip saddr != @%s ",
		t.names.vethPrefix, t.names.tunnel, t.names.wireGuard, pods, setNodes)
	internal := pods
	if t.config.ServiceCIDR.IsValid() {
		internal += ", " + t.config.ServiceCIDR.Masked().String()
	}
	unpublished := fromOutside + "ct original ip daddr { " + internal + " } "
	if t.othersForward {
		return []string{unpublished + "ct mark set ct mark or " + unpublishedMark}
	}
	return slices.Concat([]string{
		unpublished + "drop",
		"ct mark and " + serviceMark + " != 0 accept",
		"iifname " + wireGuardPrefix + "* oifname " + wireGuardPrefix + "* accept",
	}, notARouter)
}

// enableForwarding turns on forwarding for each link, if the host has it off. It leaves ip_forward alone, which so
// keeps telling whether the host should forward for others. The transitRules must be in place.
func (k *kernel) enableForwarding() error {
	if othersForwardIPv4() {
		return nil
	}
	alias := k.names.gateway + linksDidNotForward
	device, err := k.handle.LinkByName(k.names.gateway)
	if err == nil && device.Attrs().Alias != alias {
		err = k.handle.LinkSetAlias(device, alias)
	}
	if err != nil {
		return fmt.Errorf("set alias of device %s: %w", k.names.gateway, err)
	}
	return swapLinkForwarding("0", "1")
}

// restoreForwarding turns off what the alias of a link says that the network has turned on.
func (k *kernel) restoreForwarding(link netlink.Link) (err error) {
	switch alias := link.Attrs().Alias; {
	case alias == k.names.gateway+forwardingWasOff:
		_, err = swapSysctl(ipForward, "1", "0")
	case alias == k.names.gateway+linksDidNotForward && !othersForwardIPv4():
		err = swapLinkForwarding("1", "0")
	}
	return err
}

// swapLinkForwarding changes the setting of each link, and the default for new ones.
func swapLinkForwarding(from, to string) error {
	links, err := os.ReadDir(ipv4Conf)
	if err != nil {
		return fmt.Errorf("list the IPv4 settings of links: %w", err)
	}
	for _, link := range links {
		if link.Name() == "all" {
			continue
		}
		_, err := swapSysctl(ipv4Conf+link.Name()+"/forwarding", from, to)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // the link may be gone
			return err
		}
	}
	return nil
}
