package podnet

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/vishvananda/netlink"
)

const (
	// markMask covers the bits of a packet's and a connection's mark that send it to a node's address through
	// WireGuard. Their value depends on the cluster.
	markMask = 0x7f000000
	// plainMark is on a Pod's packet to a node that need not be encrypted, such as its reply from a host port.
	plainMark = markMask
	// markedRulePriority comes before the rules of VPNs such as wg-quick and Tailscale.
	markedRulePriority = 109
	// fallbackRulePriority comes after the main table. A host that has only IPv6 has no other route to IPv4 nodes.
	fallbackRulePriority = 32809
)

// WireGuardDevice returns the name of the device through which a cluster's encrypted traffic is routed. Its owner
// creates it and calls SetPeers again. Cleanup deletes it.
func WireGuardDevice(cluster string) string { return namesForCluster(cluster).wireGuard }

// encryptedSource returns the address by which other nodes see this host's own packets in the tunnel. That is the
// node's address if they can route it.
func encryptedSource(podCIDR netip.Prefix, self Peer, hostNets hostNetworks) netip.Addr {
	if self.Address.Is4() && !self.SharesAddress && hostNets.hasAddress(self.Address) {
		return self.Address
	}
	return gateway(podCIDR)
}

// encryptedRouting sends packets for other nodes into the WireGuard device.
type encryptedRouting struct {
	*kernel
	mayBeEncrypted bool            // false once the rules are known to be gone
	table          encryptionTable // as last written
	fingerprint    string
}

// prepareWireGuard makes the device ready for routes and returns its index, or 0 if it is missing or down.
func (e *encryptedRouting) prepareWireGuard() (index int, err error) {
	link, err := e.handle.LinkByName(e.names.wireGuard)
	if isLinkNotFound(err) || err == nil && link.Attrs().Flags&net.FlagUp == 0 {
		return 0, nil
	}
	if err == nil {
		err = e.addGatewayAddress(link)
	}
	if err == nil {
		// Reverse path filtering must see the mark, or it would drop packets from nodes' addresses.
		_, err = swapSysctl("/proc/sys/net/ipv4/conf/"+e.names.wireGuard+"/src_valid_mark", "0", "1")
	}
	if err != nil {
		return 0, fmt.Errorf("set up %s: %w", e.names.wireGuard, err)
	}
	return link.Attrs().Index, nil
}

// nodeAddresses returns the addresses of other nodes that can be reached through WireGuard.
func (e *encryptedRouting) nodeAddresses(p routePlan) map[netip.Addr]bool {
	addresses := map[netip.Addr]bool{}
	for _, route := range p.routes {
		address := route.Address
		if address.Is4() && address != p.self.Address && !e.config.ClusterCIDR.Contains(address) {
			addresses[address] = true
		}
	}
	return addresses
}

// ensureNodeRoutes fills the routing table that leads marked packets to other nodes' own addresses.
func (e *encryptedRouting) ensureNodeRoutes(p routePlan, device int) error {
	present, err := dump(func() ([]netlink.Route, error) {
		filter := &netlink.Route{Table: e.names.routingTable()}
		return e.handle.RouteListFiltered(netlink.FAMILY_V4, filter, netlink.RT_FILTER_TABLE)
	})
	if err != nil {
		return fmt.Errorf("list the routes to other nodes: %w", err)
	}
	var errs []error
	hop := nextHop{link: device, source: p.encryptedSource}
	missing := e.nodeAddresses(p)
	for _, route := range present {
		prefix, _ := prefixOf(route.Dst)
		if !missing[prefix.Addr()] {
			errs = append(errs, e.removeRoute(prefix, route))
		} else if nextHopOf(route) == hop {
			delete(missing, prefix.Addr())
		}
	}
	for address := range missing {
		route := e.markRoute(hop.route(singleIPPrefix(address)))
		route.Table = e.names.routingTable()
		if err := e.handle.RouteReplace(route); err != nil {
			errs = append(errs, fmt.Errorf("route %s to %s: %w", address, e.names.wireGuard, err))
		}
	}
	return errors.Join(errs...)
}

// routingRules returns the rules that lead to the table of ensureNodeRoutes. The last one is for Pods' packets
// while nftables has been flushed, and nothing marks them.
func (e *encryptedRouting) routingRules() []*netlink.Rule {
	rule := func(priority int) *netlink.Rule {
		r := netlink.NewRule()
		r.Family = netlink.FAMILY_V4
		r.Priority = priority
		r.Table = e.names.routingTable()
		r.Protocol = routeProtocol
		return r
	}
	marked := rule(markedRulePriority)
	marked.Mark = e.names.mark()
	marked.Mask = new(uint32(markMask))
	unmarked := rule(markedRulePriority + 1)
	unmarked.Mask = marked.Mask
	if e.config.PodCIDR.IsValid() { // otherwise it is only deleted, for which the priority is enough
		unmarked.Src = ipNet(e.config.PodCIDR.Masked())
	}
	return []*netlink.Rule{marked, rule(fallbackRulePriority), unmarked}
}

func (e *encryptedRouting) ensureRules(hostNets hostNetworks) error {
	rules := e.routingRules()
	// The filter would consult the last rule, and drop another host's packets to a host port.
	if slices.ContainsFunc(hostNets.addresses, hasStrictReversePathFilter) {
		last := len(rules) - 1
		if err := e.deleteRule(rules[last]); err != nil {
			return err
		}
		rules = rules[:last]
	}
	for _, rule := range rules {
		if err := e.handle.RuleAdd(rule); err != nil && !errors.Is(err, os.ErrExist) {
			return fmt.Errorf("add routing rule %d: %w", rule.Priority, err)
		}
	}
	return nil
}

// hasStrictReversePathFilter reports whether the link with an address has rp_filter 1. The larger setting applies.
func hasStrictReversePathFilter(a hostPrefix) bool {
	setting := func(link string) string {
		value, _ := os.ReadFile("/proc/sys/net/ipv4/conf/" + link + "/rp_filter")
		return strings.TrimSpace(string(value))
	}
	return max(setting("all"), setting(a.name)) == "1"
}

// deleteRule deletes a rule, if the kernel has it. A kernel without policy routing has none.
func (e *encryptedRouting) deleteRule(rule *netlink.Rule) error {
	err := e.handle.RuleDel(rule)
	if err != nil && !errors.Is(err, syscall.ENOENT) && !errors.Is(err, errors.ErrUnsupported) {
		return fmt.Errorf("delete routing rule %d: %w", rule.Priority, err)
	}
	return nil
}

// removeEncryption removes what applyEncrypted has added. The routes go with the device.
func (e *encryptedRouting) removeEncryption(ctx context.Context) error {
	if !e.mayBeEncrypted {
		return nil
	}
	var errs []error
	for _, rule := range e.routingRules() {
		errs = append(errs, e.deleteRule(rule))
	}
	err := errors.Join(append(errs, e.removeEncryptionTable(ctx))...)
	e.mayBeEncrypted = err != nil
	return err
}
