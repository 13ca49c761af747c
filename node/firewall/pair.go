package firewall

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"strconv"
	"time"

	"github.com/vishvananda/netns"
)

// packetTimeout is how long to wait for a packet. The packet never leaves the host, so a second is ample.
const packetTimeout = time.Second

const dnsPort = 53

// blocked records which kinds of traffic do not arrive.
type blocked struct {
	names bool // from a Pod to the node's nameserver
	pods  bool // from one Pod to another
}

// pair is two network namespaces that are connected like those of Pods. No process runs in them, and the kernel removes
// them when this process exits.
type pair struct {
	ns        [2]netns.NsHandle
	addresses [2]netip.Addr
}

func newPair(ctx context.Context, plug Plug) (*pair, error) {
	p := &pair{ns: [2]netns.NsHandle{netns.None(), netns.None()}}
	for i := range p.ns {
		err := onOwnThread(func() (err error) {
			p.ns[i], err = netns.New()
			return err
		})
		if err == nil {
			p.addresses[i], err = plug(ctx, "firewall-"+rand.Text(), "/proc/self/fd/"+strconv.Itoa(int(p.ns[i])))
		}
		if err != nil {
			p.close()
			return nil, fmt.Errorf("connect a link to try: %w", err)
		}
	}
	return p, nil
}

// close makes the kernel remove both namespaces and their links. It does nothing if p is nil.
func (p *pair) close() {
	if p == nil {
		return
	}
	for i := range p.ns {
		if p.ns[i].IsOpen() {
			_ = p.ns[i].Close()
		}
	}
}

// try sends a question to the nameserver and a packet to the other namespace. If the host itself gets no answer either,
// the firewall is not to blame: the other side does not listen. Each try uses a new port, since many firewalls accept
// packets of connections that they know.
func (p *pair) try(gateway netip.Addr) (found blocked, err error) {
	nameserver := netip.AddrPortFrom(gateway, dnsPort)
	if p.in(0, func() error { return ask(nameserver) }) != nil {
		found.names = ask(nameserver) == nil
	}
	var other *net.UDPConn
	err = p.in(1, func() (err error) {
		other, err = net.ListenUDP("udp4", &net.UDPAddr{IP: p.addresses[1].AsSlice()})
		return err
	})
	if err != nil {
		return blocked{}, fmt.Errorf("listen on a link to try: %w", err)
	}
	defer other.Close()
	if p.in(0, func() error { return send(other) }) != nil {
		found.pods = send(other) == nil
	}
	return found, nil
}

// in runs do in one of the namespaces. Sockets that do opens stay in it.
func (p *pair) in(i int, do func() error) error {
	return onOwnThread(func() error {
		if err := netns.Set(p.ns[i]); err != nil {
			return fmt.Errorf("enter a network namespace: %w", err)
		}
		return do()
	})
}

// onOwnThread runs do on a locked thread, which do may move to another network namespace.
func onOwnThread(do func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		own, err := netns.Get()
		if err != nil {
			done <- err
			return
		}
		defer own.Close()
		err = do()
		if back := netns.Set(own); back == nil {
			runtime.UnlockOSThread() // a thread that cannot move back stays locked and ends with the goroutine
		}
		done <- err
	}()
	return <-done
}

// ask returns nil if a nameserver answers. It sends an empty question, which every nameserver refuses without looking
// anything up.
func ask(nameserver netip.AddrPort) error {
	conn, err := net.DialUDP("udp4", nil, net.UDPAddrFromAddrPort(nameserver))
	if err != nil {
		return err
	}
	defer conn.Close()
	const header = 12
	if _, err := conn.Write(make([]byte, header)); err != nil {
		return err
	}
	return receive(conn)
}

// send sends a packet and returns nil if it arrives.
func send(to *net.UDPConn) error {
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
