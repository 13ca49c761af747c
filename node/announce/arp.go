package announce

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// wire sends and receives ARP packets on one link.
type wire struct {
	socket   int
	link     int
	hardware net.HardwareAddr
}

func openWire(link int) (*wire, error) {
	device, err := net.InterfaceByIndex(link)
	if err != nil {
		return nil, fmt.Errorf("look for link %d: %w", link, err)
	}
	socket, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, int(bigEndian(unix.ETH_P_ARP)))
	if err != nil {
		return nil, fmt.Errorf("open a socket for ARP: %w", err)
	}
	w := &wire{socket: socket, link: link, hardware: device.HardwareAddr}
	if err := unix.Bind(socket, w.to(nil)); err != nil {
		w.close()
		return nil, fmt.Errorf("use ARP on %s: %w", device.Name, err)
	}
	return w, nil
}

func (w *wire) close() { _ = unix.Close(w.socket) }

// bigEndian returns n in network byte order, as the kernel expects it in a socket address.
func bigEndian(n uint16) uint16 {
	return binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, n))
}

func (w *wire) to(hardware net.HardwareAddr) *unix.SockaddrLinklayer {
	a := &unix.SockaddrLinklayer{Protocol: bigEndian(unix.ETH_P_ARP), Ifindex: w.link, Halen: uint8(len(hardware))}
	copy(a.Addr[:], hardware)
	return a
}

// The ARP operations, and the size of a packet.
const (
	arpRequest = 1
	arpReply   = 2
	arpBytes   = 28
)

// message is an ARP packet between Ethernet and IPv4 addresses.
type message struct {
	kind                           uint16
	senderHardware, targetHardware net.HardwareAddr
	sender, target                 netip.Addr
}

func (m message) bytes() []byte {
	const ethernet, ipv4, hardwareLength, addressLength = 1, 0x0800, 6, 4
	raw := binary.BigEndian.AppendUint16(nil, ethernet)
	raw = binary.BigEndian.AppendUint16(raw, ipv4)
	raw = append(raw, hardwareLength, addressLength)
	raw = binary.BigEndian.AppendUint16(raw, m.kind)
	return slices.Concat(raw, m.senderHardware, m.sender.AsSlice(), m.targetHardware, m.target.AsSlice())
}

func parseMessage(raw []byte) (m message, ok bool) {
	if len(raw) < arpBytes {
		return m, false
	}
	m.kind = binary.BigEndian.Uint16(raw[6:])
	m.senderHardware = slices.Clone(raw[8:14])
	m.sender = netip.AddrFrom4([4]byte(raw[14:18]))
	m.target = netip.AddrFrom4([4]byte(raw[24:28]))
	return m, true
}

var everybody = net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}

func (w *wire) send(m message) error {
	if err := unix.Sendto(w.socket, m.bytes(), 0, w.to(everybody)); err != nil {
		return fmt.Errorf("send ARP for %s: %w", m.target, err)
	}
	return nil
}

// maxLate bounds the packets that ask reads after its time is up. It is more than a socket holds by default.
const maxLate = 1024

// ask probes the addresses and returns the other machines that reply in time. The probes have no sender address, so
// that nobody mistakes them for announcements.
func (w *wire) ask(addresses []netip.Addr, within time.Duration) (map[netip.Addr]net.HardwareAddr, error) {
	for _, address := range addresses {
		if err := w.send(message{
			kind:           arpRequest,
			senderHardware: w.hardware,
			sender:         netip.IPv4Unspecified(),
			targetHardware: make(net.HardwareAddr, len(everybody)),
			target:         address,
		}); err != nil {
			return nil, err
		}
	}
	found := map[netip.Addr]net.HardwareAddr{}
	raw := make([]byte, arpBytes)
	late := 0
	for end := time.Now().Add(within); len(found) < len(addresses) && late < maxLate; {
		left := time.Until(end)
		flags := 0
		if left <= 0 { // answers may have arrived while this process did not run
			flags = unix.MSG_DONTWAIT
			late++
		}
		timeout := unix.NsecToTimeval(max(left, time.Millisecond).Nanoseconds())
		if err := unix.SetsockoptTimeval(w.socket, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &timeout); err != nil {
			return nil, fmt.Errorf("wait for ARP: %w", err)
		}
		n, _, err := unix.Recvfrom(w.socket, raw, flags)
		if errors.Is(err, unix.EAGAIN) && left <= 0 {
			break
		}
		if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("receive ARP: %w", err)
		}
		m, ok := parseMessage(raw[:n])
		if ok && slices.Contains(addresses, m.sender) && !slices.Equal(m.senderHardware, w.hardware) {
			found[m.sender] = m.senderHardware
		}
	}
	return found, nil
}

// announce broadcasts that the address belongs to this machine. It sends both a request and a reply, because some
// neighbours understand only one of them.
func (w *wire) announce(address netip.Addr) error {
	for _, kind := range []uint16{arpRequest, arpReply} {
		if err := w.send(message{
			kind:           kind,
			senderHardware: w.hardware,
			sender:         address,
			targetHardware: everybody,
			target:         address,
		}); err != nil {
			return err
		}
	}
	return nil
}
