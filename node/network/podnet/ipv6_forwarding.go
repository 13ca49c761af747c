package podnet

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
)

const ipv6Conf = "/proc/sys/net/ipv6/conf/"

// ipv6Sysctl returns the path of a link's setting. link may also be "all" or "default".
func ipv6Sysctl(link, name string) string { return ipv6Conf + link + "/" + name }

func writeSysctl(path, value string) error {
	if err := os.WriteFile(path, []byte(value), 0); err != nil {
		return fmt.Errorf("set %s to %s: %w", path, value, err)
	}
	return nil
}

// ipv6Forwarding returns a link's setting "forwarding", or "" if the link is gone.
func ipv6Forwarding(link string) string {
	value, _ := os.ReadFile(ipv6Sysctl(link, "forwarding"))
	return strings.TrimSpace(string(value))
}

// othersForwardIPv6 reports whether another program has turned on forwarding. That also turns it on for loopback or for
// new links, which setIPv6Forwarding never does.
func othersForwardIPv6() bool {
	return ipv6Forwarding("all") != "0" && (ipv6Forwarding("lo") != "0" || ipv6Forwarding("default") != "0")
}

func enableIPv6Forwarding() error {
	if ipv6Forwarding("all") != "0" {
		return nil
	}
	return setIPv6Forwarding("1")
}

// disableIPv6Forwarding turns off forwarding, unless another program needs it.
func disableIPv6Forwarding() error {
	if ipv6Forwarding("all") != "1" || othersForwardIPv6() {
		return nil
	}
	return setIPv6Forwarding("0")
}

// setIPv6Forwarding changes only the setting of "all", which decides whether packets are forwarded. The kernel copies
// it to each link, where it means that the host acts as a router. Such a link loses the default route that it has
// learned, and ignores router advertisements, unless its accept_ra is 2. So accept_ra is 2 during the change, and each
// link gets both of its settings back.
func setIPv6Forwarding(value string) error {
	links, err := os.ReadDir(ipv6Conf)
	if err != nil {
		return fmt.Errorf("list the IPv6 settings of links: %w", err)
	}
	var errs []error
	swap := func(link, name, from, to string) bool {
		changed, err := swapSysctl(ipv6Sysctl(link, name), from, to)
		if !errors.Is(err, fs.ErrNotExist) { // the link may be gone
			errs = append(errs, err)
		}
		return changed
	}
	forwarding := map[string]string{}
	var acceptingRA []string
	for _, entry := range links {
		link := entry.Name()
		if link == "all" {
			continue
		}
		forwarding[link] = ipv6Forwarding(link)
		if forwarding[link] == "0" && swap(link, "accept_ra", "1", "2") {
			acceptingRA = append(acceptingRA, link)
		}
	}
	if errors.Join(errs...) == nil {
		swap("all", "forwarding", ipv6Forwarding("all"), value)
	}
	for link, previous := range forwarding {
		swap(link, "forwarding", value, previous)
	}
	for _, link := range acceptingRA {
		swap(link, "accept_ra", "2", "1")
	}
	return errors.Join(errs...)
}
