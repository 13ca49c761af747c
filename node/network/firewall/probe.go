package firewall

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"time"

	"github.com/vishvananda/netns"

	"github.com/mainstay-cluster/mainstay/node/host"
)

// packetTimeout is how long to wait for a packet. The packet never leaves the host, so a second is ample.
const packetTimeout = time.Second

const dnsPort = 53

// blockedTraffic records which kinds of traffic do not arrive.
type blockedTraffic struct {
	dns  bool // from a Pod to the node's nameserver
	pods bool // from one Pod to another
}

// probePair is two network namespaces that are attached to the Pod network like Pod sandboxes. No process runs in them,
// and the kernel removes them when this process exits.
type probePair struct {
	ns        [2]netns.NsHandle
	addresses [2]netip.Addr
}

func newProbePair(ctx context.Context, attach AttachFunc) (*probePair, error) {
	p := &probePair{ns: [2]netns.NsHandle{netns.None(), netns.None()}}
	for i := range p.ns {
		err := host.OnLockedThread(func() (err error) {
			p.ns[i], err = netns.New()
			return err
		})
		if err == nil {
			p.addresses[i], err = attach(ctx, "firewall-"+rand.Text(), "/proc/self/fd/"+strconv.Itoa(int(p.ns[i])))
		}
		if err != nil {
			p.close()
			return nil, fmt.Errorf("attach probe namespace: %w", err)
		}
	}
	return p, nil
}

// close makes the kernel remove both namespaces and their links. It does nothing if p is nil.
func (p *probePair) close() {
	if p == nil {
		return
	}
	for i := range p.ns {
		if p.ns[i].IsOpen() {
			_ = p.ns[i].Close()
		}
	}
}

// probe sends a query to the nameserver and a packet to the other namespace. If the host itself gets no response
// either, the firewall is not the cause: nothing is listening. Each probe uses a new port, since many
// firewalls accept packets of established connections.
func (p *probePair) probe(gateway netip.Addr) (blocked blockedTraffic, err error) {
	nameserver := netip.AddrPortFrom(gateway, dnsPort)
	if p.inNetNS(0, func() error { return probeDNS(nameserver) }) != nil {
		blocked.dns = probeDNS(nameserver) == nil
	}
	var receiver *net.UDPConn
	err = p.inNetNS(1, func() (err error) {
		receiver, err = net.ListenUDP("udp4", &net.UDPAddr{IP: p.addresses[1].AsSlice()})
		return err
	})
	if err != nil {
		return blockedTraffic{}, fmt.Errorf("listen in probe namespace: %w", err)
	}
	defer receiver.Close()
	if p.inNetNS(0, func() error { return probeUDP(receiver) }) != nil {
		blocked.pods = probeUDP(receiver) == nil
	}
	return blocked, nil
}

// inNetNS runs fn in one of the namespaces. Sockets that fn opens stay in that namespace.
func (p *probePair) inNetNS(i int, fn func() error) error {
	return host.OnLockedThread(func() error {
		if err := netns.Set(p.ns[i]); err != nil {
			return fmt.Errorf("enter a network namespace: %w", err)
		}
		return fn()
	})
}

// probeDNS returns nil if a nameserver responds. It sends an empty query, which every nameserver refuses without
// looking anything up.
func probeDNS(nameserver netip.AddrPort) error {
	conn, err := net.DialUDP("udp4", nil, net.UDPAddrFromAddrPort(nameserver))
	if err != nil {
		return err
	}
	defer conn.Close()
	const headerBytes = 12
	if _, err := conn.Write(make([]byte, headerBytes)); err != nil {
		return err
	}
	return receive(conn)
}

// probeUDP sends a packet and returns nil if it arrives.
func probeUDP(to *net.UDPConn) error {
	conn, err := net.DialUDP("udp4", nil, to.LocalAddr().(*net.UDPAddr))
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := conn.Write([]byte("?")); err != nil {
		return err
	}
	return receive(to)
}

func receive(conn *net.UDPConn) error {
	if err := conn.SetReadDeadline(time.Now().Add(packetTimeout)); err != nil {
		return err
	}
	_, _, err := conn.ReadFromUDPAddrPort(make([]byte, 1))
	return err
}
