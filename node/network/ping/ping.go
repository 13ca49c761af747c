// Package ping checks which hosts reply to an ICMP echo request. The kernel sends the reply, so a host replies even
// while its agent is down or busy. The caller decides what the result means. Start at Pinger.Ping.
package ping

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
)

const replyBytes = 64

// Pinger sends ICMP echoes and receives the replies. It is not safe for concurrent use.
type Pinger struct {
	ipv4 *socket
	ipv6 *socket // nil until a host has an IPv6 address
	seq  int
}

// socket pings the hosts of one IP family.
type socket struct {
	conn *icmp.PacketConn
	echo icmp.Type // the type of a request
	id   int       // sent in each echo, to tell our replies from other programs' replies
}

// Open returns a Pinger, which the caller must close. It needs CAP_NET_RAW.
func Open() (*Pinger, error) {
	conn, err := icmp.ListenPacket("ip4:icmp", "0.0.0.0")
	if err != nil {
		return nil, fmt.Errorf("open ICMP socket: %w", err)
	}
	var filter ipv4.ICMPFilter
	filter.SetAll(true)
	filter.Accept(ipv4.ICMPTypeEchoReply)
	if err := conn.IPv4PacketConn().SetICMPFilter(&filter); err != nil {
		conn.Close()
		return nil, fmt.Errorf("filter ICMP: %w", err)
	}
	return &Pinger{ipv4: &socket{conn: conn, echo: ipv4.ICMPTypeEcho, id: 1 + rand.IntN(1<<16-1)}}, nil
}

// openIPv6 returns nil if the host has no IPv6.
func openIPv6(id int) *socket {
	conn, err := icmp.ListenPacket("ip6:ipv6-icmp", "::")
	if err != nil {
		return nil
	}
	var filter ipv6.ICMPFilter
	filter.SetAll(true)
	filter.Accept(ipv6.ICMPTypeEchoReply)
	if err := conn.IPv6PacketConn().SetICMPFilter(&filter); err != nil {
		conn.Close()
		return nil
	}
	return &socket{conn: conn, echo: ipv6.ICMPTypeEchoRequest, id: id}
}

// Close closes the sockets.
func (p *Pinger) Close() error {
	err := p.ipv4.conn.Close()
	if p.ipv6 != nil {
		err = errors.Join(err, p.ipv6.conn.Close())
	}
	return err
}

// Ping sends one echo to each host, waits, and returns the hosts that have replied since the last round. That includes
// late replies to earlier echoes. Unreachable hosts are omitted.
func (p *Pinger) Ping(ctx context.Context, hosts []netip.Addr, wait time.Duration) (map[netip.Addr]bool, error) {
	p.seq++
	if p.ipv6 == nil && slices.ContainsFunc(hosts, netip.Addr.Is6) {
		p.ipv6 = openIPv6(p.ipv4.id)
	}
	var ipv6Round sync.WaitGroup
	var ipv6Replied map[netip.Addr]bool
	var ipv6Err error
	if p.ipv6 != nil {
		ipv6Round.Go(func() { ipv6Replied, ipv6Err = p.ipv6.ping(ctx, hosts, p.seq, wait) })
	}
	replied, err := p.ipv4.ping(ctx, hosts, p.seq, wait)
	ipv6Round.Wait()
	if err := errors.Join(err, ipv6Err); err != nil {
		return nil, err
	}
	maps.Copy(replied, ipv6Replied)
	return replied, nil
}

// ping does one round for those of the hosts that have the socket's family.
func (s *socket) ping(
	ctx context.Context, hosts []netip.Addr, seq int, wait time.Duration,
) (map[netip.Addr]bool, error) {
	message := icmp.Message{Type: s.echo, Body: &icmp.Echo{ID: s.id, Seq: seq & 0xffff}}
	raw, err := message.Marshal(nil)
	if err != nil {
		return nil, fmt.Errorf("encode an ICMP echo: %w", err)
	}
	for _, host := range hosts {
		if host.Is4() == (s.echo == ipv4.ICMPTypeEcho) {
			_, _ = s.conn.WriteTo(raw, &net.IPAddr{IP: host.AsSlice()}) // after an error the host just does not reply
		}
	}
	if err := s.conn.SetReadDeadline(time.Now().Add(wait)); err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = s.conn.SetReadDeadline(time.Now()) })
	defer stop()
	return s.readReplies()
}

// readReplies receives replies until the deadline.
func (s *socket) readReplies() (map[netip.Addr]bool, error) {
	replied := map[netip.Addr]bool{}
	buf := make([]byte, replyBytes)
	for {
		n, from, err := s.conn.ReadFrom(buf)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return replied, nil
		}
		if err != nil {
			return nil, fmt.Errorf("read ICMP echo replies: %w", err)
		}
		if host, ok := netip.AddrFromSlice(from.(*net.IPAddr).IP); ok && s.isOwnReply(buf[:n]) {
			replied[host.Unmap()] = true
		}
	}
}

// isOwnReply reports whether a packet replies to an echo request of this socket.
func (s *socket) isOwnReply(packet []byte) bool {
	message, err := icmp.ParseMessage(s.echo.Protocol(), packet)
	if err != nil {
		return false
	}
	echo, ok := message.Body.(*icmp.Echo)
	return ok && echo.ID == s.id
}
