package firewall

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/hostport"
	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/node/network/iptables"
)

// maxPortsInMessage is how many ports a message names for one rule.
const maxPortsInMessage = 5

// Condition says which traffic the rules of iptables drop, and which ports they miss; see routing.Subscriber.
func (m *Monitor) Condition() corev1.NodeCondition {
	m.mu.Lock()
	defer m.mu.Unlock()
	reason := "RuleDropsTraffic"
	if len(m.exposed) > 0 {
		reason = "RuleMissesPort"
	}
	message := strings.Join(slices.Concat(m.exposed, m.dropped), "; ")
	return corev1.NodeCondition{Type: hostport.FirewallBlocks, Reason: reason, Message: message}
}

// traceRules checks the traffic that no probe can imitate, because it arrives from other hosts.
func (p *prober) traceRules(ctx context.Context, all netip.Prefix) {
	p.mu.Lock()
	served, pods := p.served, p.pods
	p.mu.Unlock()
	host := p.hostAddresses()
	published := publishedFlows(append(hostPortsOf(pods), served.services...), host, routeTo)
	visitors := served.visitorFlows(outsideIPv4, routeTo)
	internal := served.podFlows(all, p.links.addresses[0], routeTo)
	table := p.tableOrLog(p.rules.List(ctx, iptables.IPv4))
	dropped := describeDrops(iptables.IPv4, table, slices.Concat(visitors, published, internal))
	dropped = append(dropped, describeMissedExceptions(table, published)...)
	exposed := describeExposure(table, published, host)
	nat := p.tableOrLog(p.rules.ListNAT(ctx, iptables.IPv4))
	dropped = append(dropped, describeDiversions(nat, table, published)...)
	if p.config.CheckDocker != nil {
		if err := p.config.CheckDocker(ctx, nat); err != nil {
			dropped = append(dropped, err.Error())
		}
	}
	if served.hasIPv6 {
		visitors = served.visitorFlows(outsideIPv6, routeTo)
		ipv6Table := p.tableOrLog(p.rules.List(ctx, iptables.IPv6))
		dropped = lists.AppendNew(dropped, describeDrops(iptables.IPv6, ipv6Table, visitors)...)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dropped, p.exposed = dropped, exposed
}

func (p *prober) tableOrLog(table iptables.Table, err error) iptables.Table {
	if err != nil {
		p.config.Log.Debug("cannot read the host's firewall rules", "err", err)
	}
	return table
}

func (p *prober) hostAddresses() (host []hostAddress) {
	list, err := netlink.AddrList(nil, netlink.FAMILY_V4)
	if err != nil {
		p.config.Log.Debug("cannot read the host's addresses", "err", err)
	}
	for _, a := range list {
		link, _, _ := strings.Cut(a.Label, ":") // an alias is labelled like eth0:1
		address, _ := netip.AddrFromSlice(a.IP)
		host = append(host, hostAddress{link, address.Unmap()})
	}
	return host
}

func routeTo(address netip.Addr) route {
	routes, err := netlink.RouteGet(address.AsSlice())
	if err != nil || len(routes) == 0 {
		return route{}
	}
	link, err := netlink.LinkByIndex(routes[0].LinkIndex)
	if err != nil {
		return route{}
	}
	via, _ := netip.AddrFromSlice(routes[0].Gw)
	return route{link: link.Attrs().Name, via: via.Unmap()}
}

// describeDrops returns a sentence for each rule and sort of traffic that it drops, with the ports and the remedy.
func describeDrops(program iptables.Program, table iptables.Table, flows []flow) (sentences []string) {
	var problems []string
	ports, commands := map[string][]string{}, map[string][]string{}
	for _, f := range flows {
		block := table.Trace(f.chain, f.packet)
		if block == nil || isClosedOnPurpose(table, f) {
			continue
		}
		culprit, command := remedy(program, table, f, block)
		problem := culprit + " blocks " + f.text
		if len(ports[problem]) == maxPortsInMessage {
			continue
		}
		problems = lists.AppendNew(problems, problem)
		commands[problem] = lists.AppendNew(commands[problem], command)
		if f.port.number != 0 {
			ports[problem] = lists.AppendNew(ports[problem], f.port.String())
		}
	}
	for _, problem := range problems {
		where := ""
		if len(ports[problem]) > 0 {
			where = " at port " + strings.Join(ports[problem], ", ")
		}
		sentences = append(sentences, problem+where+": run `"+strings.Join(commands[problem], " && ")+"`")
	}
	return sentences
}

// remedy names what blocks a flow, and returns the command that lets it pass.
func remedy(program iptables.Program, table iptables.Table, f flow, block *iptables.Block) (culprit, command string) {
	culprit = "the rule `" + block.Rule + "`"
	hasUFW := len(table["ufw-before-input"].Rules) > 0 || len(table["ufw6-before-input"].Rules) > 0
	isInUFW := strings.HasPrefix(block.Chains[len(block.Chains)-1], "ufw")
	switch {
	case slices.Contains(block.Chains, iptables.DockerUser):
		return culprit, fmt.Sprintf("%s -I %s %s -j RETURN", program, iptables.DockerUser, f.match)
	case f.ufwRule != "" && (isInUFW || hasUFW && block.IsPolicy):
		return "ufw", "ufw " + f.ufwRule
	case f.chain == iptables.Forward && !block.IsPolicy: // at the top, it would override DOCKER-USER
		return culprit, fmt.Sprintf("%s -I %s %d %s -j ACCEPT", program, f.chain, block.Position, f.match)
	}
	return culprit, fmt.Sprintf("%s -I %s %s -j ACCEPT", program, f.chain, f.match)
}
