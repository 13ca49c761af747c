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
	"github.com/mainstay-cluster/mainstay/node/network/iptables"
)

// maxPortsInMessage is how many ports a message names for one rule.
const maxPortsInMessage = 5

// Condition says which traffic the rules of iptables drop; see routing.Router.
func (m *Monitor) Condition() corev1.NodeCondition {
	m.mu.Lock()
	defer m.mu.Unlock()
	return corev1.NodeCondition{Type: hostport.FirewallBlocks, Reason: "RuleDropsTraffic", Message: m.dropped}
}

// traceRules checks the traffic that no probe can imitate, because it arrives from other hosts.
func (p *prober) traceRules(ctx context.Context, all netip.Prefix) {
	p.mu.Lock()
	served := p.served
	p.mu.Unlock()
	flows := append(served.visitorFlows(outsideIPv4, routeTo), served.podFlows(all, p.links.addresses[0], routeTo)...)
	found := p.trace(ctx, iptables.IPv4, flows)
	if served.hasIPv6 {
		found = appendNew(found, p.trace(ctx, iptables.IPv6, served.visitorFlows(outsideIPv6, routeTo))...)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dropped = strings.Join(found, "; ")
}

func (p *prober) trace(ctx context.Context, program iptables.Program, flows []flow) []string {
	table, err := program.List(ctx)
	if err != nil {
		p.config.Log.Debug("cannot read the host's firewall rules", "err", err)
	}
	return describeDrops(program, table, flows)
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
		if block == nil {
			continue
		}
		culprit, command := remedy(program, table, f, block)
		problem := culprit + " blocks " + f.text
		problems = appendNew(problems, problem)
		commands[problem] = appendNew(commands[problem], command)
		if f.port.number != 0 && len(ports[problem]) < maxPortsInMessage {
			ports[problem] = appendNew(ports[problem], f.port.String())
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
	}
	return culprit, fmt.Sprintf("%s -I %s %s -j ACCEPT", program, f.chain, f.match)
}

func appendNew(list []string, items ...string) []string {
	for _, item := range items {
		if !slices.Contains(list, item) {
			list = append(list, item)
		}
	}
	return list
}
