package proxy

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// flow is a connection in the kernel's connection tracking table.
type flow struct {
	frontend                   // what the client connected to
	target      netip.AddrPort // the source of replies; the frontend itself if there was no translation
	ours        bool           // Mainstay translated it
	established bool           // the TCP handshake was answered; always false for UDP
}

// verdicts decides which connections must end because their endpoint is gone.
type verdicts struct {
	// known holds the current endpoints of each frontend: none if it was removed or has no endpoint.
	known map[frontend][]endpoint
	// alive holds the endpoints of all these frontends. TCP connections to them survive the removal of their frontend.
	alive map[netip.AddrPort]bool
	// services is the range in which even unknown frontends are ours: their Service was deleted while no agent ran. It
	// may be zero.
	services netip.Prefix
}

func verdictsOn(old, wanted []route, services netip.Prefix) verdicts {
	v := verdicts{known: map[frontend][]endpoint{}, alive: map[netip.AddrPort]bool{}, services: services}
	for _, r := range old {
		v.known[r.frontend] = nil
	}
	for _, r := range wanted {
		v.known[r.frontend] = r.known
		for _, e := range r.known {
			v.alive[e.address] = true
		}
	}
	return v
}

// ends reports whether a connection must end:
//   - An established one lives as long as its endpoint exists, ready or not, so that a terminating Pod can drain.
//   - An unanswered one must leave an endpoint that no longer serves. Otherwise the kernel keeps sending it there for
//     two minutes, and with it any later connection from the same client port.
//   - UDP counts as unanswered, since it never closes.
//   - UDP that a client sent before the Service had an endpoint must end too, or it would never reach one.
func (v verdicts) ends(f flow) bool {
	if !f.ours {
		untranslated := f.target == netip.AddrPortFrom(f.address, f.port)
		return f.protocol == "udp" && untranslated && slices.ContainsFunc(v.known[f.frontend], serves)
	}
	behind, known := v.behind(f.frontend)
	if !known {
		return false
	}
	if len(behind) == 0 {
		return f.protocol == "udp" || !v.alive[f.target]
	}
	return !slices.ContainsFunc(behind, func(e endpoint) bool {
		return e.address == f.target && (f.established || serves(e))
	})
}

// behind returns the endpoints of a frontend. known is false if the frontend is not ours.
func (v verdicts) behind(f frontend) (list []endpoint, known bool) {
	if list, known = v.known[f]; known {
		return list, true
	}
	if v.services.Contains(f.address) {
		return nil, true
	}
	list, known = v.known[frontend{protocol: f.protocol, port: f.port}] // a port of the node
	return list, known
}

func serves(e endpoint) bool { return e.ready || e.serving }

// mayEnd reports whether a change may end any connection. Most changes only add endpoints, and reading the kernel's
// connection table is slow.
func mayEnd(old, wanted []route) bool {
	before := verdictsOn(nil, old, netip.Prefix{})
	after := verdictsOn(old, wanted, netip.Prefix{})
	for front, list := range before.known {
		for _, e := range list {
			f := flow{frontend: front, target: e.address, ours: true}
			if after.ends(f) && !before.ends(f) {
				return true
			}
		}
	}
	for front, list := range after.known {
		served := slices.ContainsFunc(before.known[front], serves)
		if front.protocol == "udp" && !served && slices.ContainsFunc(list, serves) {
			return true
		}
	}
	return false
}

// sweep ends connections to endpoints that are gone.
func (p *Proxy) sweep(v verdicts) error {
	n, err := p.end(v.ends)
	if err != nil {
		return fmt.Errorf("end connections to endpoints that are gone: %w", err)
	}
	if n > 0 {
		p.config.Log.Info("closed connections to endpoints that are gone or not serving", "connections", n)
	}
	return nil
}

// dumpTries bounds how often the table is read again because a change interrupted the kernel's listing.
const dumpTries = 3

// endFlows removes the connections for which doomed returns true, and returns how many there were.
func endFlows(doomed func(flow) bool) (int, error) {
	// Without a handle, each removal opens its own socket, which takes twice as long as the removal.
	handle, err := netlink.NewHandle(unix.NETLINK_NETFILTER)
	if err != nil {
		return 0, err
	}
	defer func() { go handle.Close() }() // Close blocks until the kernel has freed deleted rules
	total := 0
	for try := 1; ; try++ {
		n, err := handle.ConntrackDeleteFilters(netlink.ConntrackTable, unix.AF_INET, filter(doomed))
		total += int(n)
		if !errors.Is(err, netlink.ErrDumpInterrupted) || try == dumpTries {
			return total, err
		}
	}
}

// filter selects the connections to remove, in the form that package netlink takes.
type filter func(flow) bool

// MatchConntrackFlow implements netlink.CustomConntrackFilter.
func (doomed filter) MatchConntrackFlow(c *netlink.ConntrackFlow) bool {
	f, ok := flowOf(c)
	return ok && !isOver(c.ProtoInfo) && doomed(f)
}

// The kernel's TCP states.
const (
	synSent  = 1 // TCP_CONNTRACK_SYN_SENT: no answer yet
	timeWait = 7 // TCP_CONNTRACK_TIME_WAIT: both sides have closed
)

func isEstablished(info netlink.ProtoInfo) bool {
	tcp, ok := info.(*netlink.ProtoInfoTCP)
	return ok && tcp.State != synSent
}

// isOver reports whether both sides have closed a connection. The kernel keeps it for two minutes, so a busy Service
// has thousands of them, and drops it by itself when the client reuses its port.
func isOver(info netlink.ProtoInfo) bool {
	tcp, ok := info.(*netlink.ProtoInfoTCP)
	return ok && tcp.State == timeWait
}

func flowOf(c *netlink.ConntrackFlow) (flow, bool) {
	protocol := map[uint8]string{unix.IPPROTO_TCP: "tcp", unix.IPPROTO_UDP: "udp"}[c.Forward.Protocol]
	to, ok := netip.AddrFromSlice(c.Forward.DstIP)
	from, also := netip.AddrFromSlice(c.Reverse.SrcIP)
	return flow{
		frontend:    frontend{to.Unmap(), protocol, c.Forward.DstPort},
		target:      netip.AddrPortFrom(from.Unmap(), c.Reverse.SrcPort),
		ours:        c.Mark&Mark != 0,
		established: isEstablished(c.ProtoInfo),
	}, ok && also && protocol != ""
}
