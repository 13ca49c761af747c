package testhost

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// Packet is an IP packet that has passed a network's switch.
type Packet struct {
	From, To netip.AddrPort // the ports are 0 unless it is TCP or UDP
	Protocol byte
	Data     []byte // all of it
}

// Capture records the packets on a network that match, until stop is called. It ignores those of the test process.
func (n *Network) Capture(t testing.TB, matches func(Packet) bool) (stop func() []Packet) {
	t.Helper()
	socket := n.openPacketSocket(t)
	own := []netip.Addr{n.Gateway(), ipv6Address(n.Gateway())}
	var found []Packet
	var reader sync.WaitGroup
	reader.Go(func() {
		buffer := make([]byte, 1<<17)
		for size, err := socket.Read(buffer); err == nil; size, err = socket.Read(buffer) {
			p, ok := parsePacket(buffer[:size])
			if ok && !slices.Contains(own, p.From.Addr()) && !slices.Contains(own, p.To.Addr()) && matches(p) {
				p.Data = slices.Clone(p.Data)
				found = append(found, p)
			}
		}
	})
	t.Cleanup(func() { socket.Close() })
	return func() []Packet {
		t.Helper()
		for deadline := time.Now().Add(waitTimeout); hasUnreadPackets(t, socket); time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("the capture does not keep up")
			}
		}
		socket.Close()
		reader.Wait()
		return found
	}
}

// openPacketSocket returns a socket that receives the frames on all links of the switch.
func (n *Network) openPacketSocket(t testing.TB) (socket *os.File) {
	t.Helper()
	const (
		allProtocols = unix.ETH_P_ALL << 8 // in network byte order
		bufferBytes  = 1 << 30             // a busy machine must lose no packet
	)
	ns, err := netns.GetFromName(n.site.netns("sw"))
	must(t, err)
	defer ns.Close()
	InNetNS(t, ns, func() {
		fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, allProtocols)
		must(t, err)
		must(t, errors.Join(
			unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, bufferBytes),
			unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1),
		))
		socket = os.NewFile(uintptr(fd), "capture")
	})
	return socket
}

func hasUnreadPackets(t testing.TB, socket *os.File) bool {
	t.Helper()
	raw, err := socket.SyscallConn()
	must(t, err)
	var nextSize int
	must(t, raw.Control(func(fd uintptr) { nextSize, err = unix.IoctlGetInt(int(fd), unix.SIOCINQ) }))
	must(t, err)
	return nextSize > 0
}

// parsePacket parses an Ethernet frame. ok is false unless it holds an IP packet.
func parsePacket(frame []byte) (p Packet, ok bool) {
	const ethernetHeader, ipv4Header, ipv6Header, ports = 14, 20, 40, 4
	if len(frame) < ethernetHeader+ipv4Header {
		return Packet{}, false
	}
	p.Data = frame[ethernetHeader:]
	var from, to netip.Addr
	var payload []byte
	switch binary.BigEndian.Uint16(frame[12:]) {
	case unix.ETH_P_IP:
		from, to = netip.AddrFrom4([4]byte(p.Data[12:])), netip.AddrFrom4([4]byte(p.Data[16:]))
		p.Protocol, payload = p.Data[9], p.Data[4*(p.Data[0]&0xf):]
	case unix.ETH_P_IPV6:
		from, to = netip.AddrFrom16([16]byte(p.Data[8:])), netip.AddrFrom16([16]byte(p.Data[24:]))
		p.Protocol, payload = p.Data[6], p.Data[ipv6Header:]
	default:
		return Packet{}, false
	}
	if len(payload) < ports || p.Protocol != unix.IPPROTO_TCP && p.Protocol != unix.IPPROTO_UDP {
		payload = make([]byte, ports)
	}
	p.From = netip.AddrPortFrom(from, binary.BigEndian.Uint16(payload))
	p.To = netip.AddrPortFrom(to, binary.BigEndian.Uint16(payload[2:]))
	return p, true
}
