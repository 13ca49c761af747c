package servicenat

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// conntrackEntry is a connection in the conntrack table.
type conntrackEntry struct {
	frontend                   // what the client connected to
	target      netip.AddrPort // the source of replies; the frontend itself if there was no translation
	ours        bool           // Mainstay translated the connection
	established bool           // the TCP handshake got a reply; always false for UDP
}

// staleConntrack decides which conntrack entries must be deleted because their endpoint is gone.
type staleConntrack struct {
	// endpoints holds the current endpoints of each frontend: none if it was removed or has no endpoint.
	endpoints map[frontend][]endpoint
	// alive holds the endpoints of all these frontends. TCP connections to these endpoints survive the removal of their
	// frontend.
	alive map[netip.AddrPort]bool
	// services is the Service CIDR, or zero. Even unknown frontends in this range are ours: their Service was deleted
	// while the agent was down.
	services netip.Prefix
}

func newStaleConntrack(old, wanted []route, services netip.Prefix) staleConntrack {
	stale := staleConntrack{endpoints: map[frontend][]endpoint{}, alive: map[netip.AddrPort]bool{}, services: services}
	for _, r := range old {
		stale.endpoints[r.frontend] = nil
	}
	for _, r := range wanted {
		stale.endpoints[r.frontend] = r.allEndpoints
		for _, e := range r.allEndpoints {
			stale.alive[e.address] = true
		}
	}
	return stale
}

// isStale reports whether a conntrack entry must be deleted:
//   - An established entry lives as long as its endpoint exists, ready or not, so that a terminating Pod can drain.
//   - An unreplied entry is stale once its endpoint is no longer serving. Otherwise the kernel keeps using that
//     endpoint for two minutes, even for later connections from the same client port.
//   - UDP counts as unreplied, since it never closes.
//   - A UDP entry from before the Service had an endpoint is stale too. Otherwise the client would never reach an
//     endpoint.
func (s staleConntrack) isStale(entry conntrackEntry) bool {
	if !entry.ours {
		untranslated := entry.target == netip.AddrPortFrom(entry.address, entry.port)
		return entry.protocol == "udp" && untranslated && slices.ContainsFunc(s.endpoints[entry.frontend], isServing)
	}
	endpoints, known := s.endpointsFor(entry.frontend)
	if !known {
		return false
	}
	if len(endpoints) == 0 {
		return entry.protocol == "udp" || !s.alive[entry.target]
	}
	return !slices.ContainsFunc(endpoints, func(e endpoint) bool {
		return e.address == entry.target && (entry.established || isServing(e))
	})
}

// endpointsFor returns the endpoints of a frontend. known is false if the frontend is not ours.
func (s staleConntrack) endpointsFor(f frontend) (list []endpoint, known bool) {
	list, known = s.endpoints[f]
	if known {
		return list, true
	}
	if s.services.Contains(f.address) {
		return nil, true
	}
	list, known = s.endpoints[frontend{protocol: f.protocol, port: f.port}] // a port of the node
	return list, known
}

func isServing(e endpoint) bool { return e.ready || e.serving }

// needsConntrackCleanup reports whether a change may leave stale conntrack entries. Most changes only add endpoints,
// and reading the conntrack table is slow.
func needsConntrackCleanup(old, wanted []route) bool {
	before := newStaleConntrack(nil, old, netip.Prefix{})
	after := newStaleConntrack(old, wanted, netip.Prefix{})
	for fe, list := range before.endpoints {
		for _, e := range list {
			entry := conntrackEntry{frontend: fe, target: e.address, ours: true}
			if after.isStale(entry) && !before.isStale(entry) {
				return true
			}
		}
	}
	for fe, list := range after.endpoints {
		served := slices.ContainsFunc(before.endpoints[fe], isServing)
		if fe.protocol == "udp" && !served && slices.ContainsFunc(list, isServing) {
			return true
		}
	}
	return false
}

// clearStaleConntrack deletes the conntrack entries of endpoints that are gone.
func (p *Proxy) clearStaleConntrack(stale staleConntrack) error {
	n, err := p.deleteConntrack(stale.isStale)
	if err != nil {
		return fmt.Errorf("clear stale conntrack entries: %w", err)
	}
	if n > 0 {
		p.config.Log.Info("cleared conntrack entries of endpoints that are gone or not serving", "connections", n)
	}
	return nil
}

// maxDumpAttempts bounds how often the table is read again because a change interrupted the kernel's listing.
const maxDumpAttempts = 3

// deleteConntrackEntries removes the connections for which isStale returns true, and returns how many there were.
func deleteConntrackEntries(isStale func(conntrackEntry) bool) (int, error) {
	// Without a handle, each removal opens its own socket, which takes twice as long as the removal.
	handle, err := netlink.NewHandle(unix.NETLINK_NETFILTER)
	if err != nil {
		return 0, err
	}
	defer func() { go handle.Close() }() // Close blocks until the kernel has freed deleted rules
	total := 0
	for attempt := 1; ; attempt++ {
		n, err := handle.ConntrackDeleteFilters(netlink.ConntrackTable, unix.AF_INET, conntrackFilter(isStale))
		total += int(n)
		if !errors.Is(err, netlink.ErrDumpInterrupted) || attempt == maxDumpAttempts {
			return total, err
		}
	}
}

// conntrackFilter selects the connections to remove, in the form that package netlink takes.
type conntrackFilter func(conntrackEntry) bool

// MatchConntrackFlow implements netlink.CustomConntrackFilter.
func (isStale conntrackFilter) MatchConntrackFlow(c *netlink.ConntrackFlow) bool {
	entry, ok := parseConntrackEntry(c)
	return ok && !isTimeWait(c.ProtoInfo) && isStale(entry)
}

// The kernel's TCP states.
const (
	synSent  = 1 // TCP_CONNTRACK_SYN_SENT: no reply yet
	timeWait = 7 // TCP_CONNTRACK_TIME_WAIT: both sides have closed
)

func isEstablished(info netlink.ProtoInfo) bool {
	tcp, ok := info.(*netlink.ProtoInfoTCP)
	return ok && tcp.State != synSent
}

// isTimeWait reports whether both sides have closed a connection. The kernel keeps such an entry for two minutes, so a
// busy Service has thousands of them. The kernel drops the entry itself when the client reuses its port.
func isTimeWait(info netlink.ProtoInfo) bool {
	tcp, ok := info.(*netlink.ProtoInfoTCP)
	return ok && tcp.State == timeWait
}

func parseConntrackEntry(c *netlink.ConntrackFlow) (conntrackEntry, bool) {
	protocol := map[uint8]string{unix.IPPROTO_TCP: "tcp", unix.IPPROTO_UDP: "udp"}[c.Forward.Protocol]
	to, ok := netip.AddrFromSlice(c.Forward.DstIP)
	from, fromOK := netip.AddrFromSlice(c.Reverse.SrcIP)
	return conntrackEntry{
		frontend:    frontend{to.Unmap(), protocol, c.Forward.DstPort},
		target:      netip.AddrPortFrom(from.Unmap(), c.Reverse.SrcPort),
		ours:        c.Mark&Mark != 0,
		established: isEstablished(c.ProtoInfo),
	}, ok && fromOK && protocol != ""
}
