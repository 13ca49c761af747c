// Package ping finds out which hosts answer an ICMP echo. The kernel sends the reply, so a host answers even while its
// agent is down or busy. The caller decides what the result means. Start at Pinger.Round.
package ping

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
)

const (
	protocolICMP = 1 // IANA's number
	replyBytes   = 64
)

// Pinger sends ICMP echoes and receives the answers. It is not safe for concurrent use.
type Pinger struct {
	conn *icmp.PacketConn
	id   int // sent in each echo, to tell our replies from those of other programs
	seq  int
}

// Open returns a Pinger, which the caller must close. It needs the right to use raw sockets.
func Open() (*Pinger, error) {
	conn, err := icmp.ListenPacket("ip4:icmp", "0.0.0.0")
	if err != nil {
		return nil, fmt.Errorf("open a socket for ICMP: %w", err)
	}
	var answers ipv4.ICMPFilter
	answers.SetAll(true)
	answers.Accept(ipv4.ICMPTypeEchoReply)
	if err := conn.IPv4PacketConn().SetICMPFilter(&answers); err != nil {
		conn.Close()
		return nil, fmt.Errorf("filter ICMP: %w", err)
	}
	return &Pinger{conn: conn, id: 1 + rand.IntN(1<<16-1)}, nil
}

// Close frees the socket.
func (p *Pinger) Close() error { return p.conn.Close() }

// Round sends one echo to each host, waits, and returns the hosts that have answered since the last round. That
// includes late answers to earlier echoes. Unreachable hosts and non-IPv4 addresses count as not answering.
func (p *Pinger) Round(ctx context.Context, hosts []netip.Addr, wait time.Duration) (map[netip.Addr]bool, error) {
	if err := p.conn.SetReadDeadline(time.Now().Add(wait)); err != nil {
		return nil, err
	}
	ended := context.AfterFunc(ctx, func() { _ = p.conn.SetReadDeadline(time.Now()) })
	defer ended()
	p.seq++
	message := icmp.Message{Type: ipv4.ICMPTypeEcho, Body: &icmp.Echo{ID: p.id, Seq: p.seq & 0xffff}}
	raw, err := message.Marshal(nil)
	if err != nil {
		return nil, fmt.Errorf("encode an ICMP echo: %w", err)
	}
	for _, host := range hosts {
		if host.Is4() {
			_, _ = p.conn.WriteTo(raw, &net.IPAddr{IP: host.AsSlice()}) // after an error the host just does not answer
		}
	}
	return p.collect()
}

// collect receives answers until the deadline.
func (p *Pinger) collect() (map[netip.Addr]bool, error) {
	answered := map[netip.Addr]bool{}
	buf := make([]byte, replyBytes)
	for {
		n, from, err := p.conn.ReadFrom(buf)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return answered, nil
		}
		if err != nil {
			return nil, fmt.Errorf("read answers to ICMP echoes: %w", err)
		}
		message, err := icmp.ParseMessage(protocolICMP, buf[:n])
		if err != nil {
			continue // not an answer to one of our echoes
		}
		if echo, ok := message.Body.(*icmp.Echo); ok && echo.ID == p.id {
			if host, ok := netip.AddrFromSlice(from.(*net.IPAddr).IP); ok {
				answered[host.Unmap()] = true
			}
		}
	}
}
