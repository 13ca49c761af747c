package relay

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	// SocketCount is the number of files that make up Sockets.
	SocketCount = 3
	// socketPort is the port of Sockets. IANA has not assigned it, and the kernel never chooses it.
	socketPort = 4

	udpHeaderBytes    = 8
	udpChecksumOffset = 6
)

// AddressFor returns where a cluster's Sockets listen. The address is in the discard prefix 100::/64 (RFC 6666), and no
// host has it. So only packets that a tproxy rule diverts arrive there.
func AddressFor(cluster string) netip.AddrPort {
	address := [16]byte{0x01}
	sum := sha256.Sum256([]byte(cluster))
	copy(address[8:], sum[:])
	return netip.AddrPortFrom(netip.AddrFrom16(address), socketPort)
}

// Sockets receive the IPv6 packets that the kernel diverts to them, for any port. They bind none of these ports.
type Sockets struct {
	tcp *net.TCPListener
	udp *net.UDPConn
	// replies is a raw socket, because a UDP socket can send only from a port that it has bound.
	replies *net.IPConn
}

// Open opens Sockets at an address from AddressFor. That needs CAP_NET_RAW, but using them does not.
func Open(ctx context.Context, address netip.AddrPort) (*Sockets, error) {
	transparent := net.ListenConfig{Control: withOptions(makeTransparent)}
	transparent.SetMultipathTCP(false) // older kernels lack transparent MPTCP sockets
	raw := net.ListenConfig{Control: withOptions(makeSendOnly)}
	tcp, tcpErr := transparent.Listen(ctx, "tcp6", address.String())
	udp, udpErr := transparent.ListenPacket(ctx, "udp6", address.String())
	replies, rawErr := raw.ListenPacket(ctx, "ip6:17", "::")
	return newSockets(tcp, udp, replies, cmp.Or(tcpErr, udpErr, rawErr))
}

// Inherit returns the Sockets whose Files another process has sent. The caller closes the files.
func Inherit(files []*os.File) (*Sockets, error) {
	if len(files) != SocketCount {
		return nil, fmt.Errorf("received %d sockets instead of %d", len(files), SocketCount)
	}
	tcp, tcpErr := net.FileListener(files[0])
	udp, udpErr := net.FilePacketConn(files[1])
	replies, rawErr := net.FilePacketConn(files[2])
	return newSockets(tcp, udp, replies, cmp.Or(tcpErr, udpErr, rawErr))
}

// newSockets combines three sockets. If err is set, it closes those that are open instead.
func newSockets(tcp net.Listener, udp, replies net.PacketConn, err error) (*Sockets, error) {
	s := &Sockets{}
	s.tcp, _ = tcp.(*net.TCPListener)
	s.udp, _ = udp.(*net.UDPConn)
	s.replies, _ = replies.(*net.IPConn)
	if err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

func withOptions(set func(fd int) error) func(_, _ string, c syscall.RawConn) error {
	return func(_, _ string, c syscall.RawConn) (err error) {
		controlErr := c.Control(func(fd uintptr) { err = set(int(fd)) })
		return errors.Join(controlErr, err)
	}
}

func makeTransparent(fd int) error {
	return cmp.Or(
		unix.SetsockoptInt(fd, unix.SOL_IPV6, unix.IPV6_TRANSPARENT, 1),
		unix.SetsockoptInt(fd, unix.SOL_IPV6, unix.IPV6_RECVORIGDSTADDR, 1),
	)
}

// makeSendOnly prepares a raw socket for sending UDP. A locked filter keeps it from reading the host's datagrams.
func makeSendOnly(fd int) error {
	dropAll := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	return errors.Join(
		unix.SetsockoptInt(fd, unix.SOL_IPV6, unix.IPV6_CHECKSUM, udpChecksumOffset),
		unix.SetsockoptInt(fd, unix.SOL_IPV6, unix.IPV6_RECVERR, 1), // or the kernel would ignore "packet too big"
		unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &dropAll),
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_LOCK_FILTER, 1),
	)
}

// Files returns copies of the sockets for Inherit. The caller closes them, also after an error.
func (s *Sockets) Files() (files []*os.File, err error) {
	for _, duplicate := range []func() (*os.File, error){s.tcp.File, s.udp.File, s.replies.File} {
		f, err := duplicate()
		if err != nil {
			return files, fmt.Errorf("duplicate a socket of the relay: %w", err)
		}
		files = append(files, f)
	}
	return files, nil
}

// Close closes this process's copies of the sockets. Open TCP connections stay.
func (s *Sockets) Close() {
	if s.tcp != nil {
		s.tcp.Close()
	}
	if s.udp != nil {
		s.udp.Close()
	}
	if s.replies != nil {
		s.replies.Close()
	}
}

// Serve relays what arrives at the sockets. It returns when ctx is done, or when the sockets and all connections are
// closed.
func (r *Relay) Serve(ctx context.Context, s *Sockets) {
	defer context.AfterFunc(ctx, s.Close)()
	var serving sync.WaitGroup
	serving.Go(func() { r.serveUDP(ctx, s) })
	r.serveTCP(ctx, s.tcp)
	serving.Wait()
}

// receive reads a datagram, with its client and its original destination.
func (s *Sockets) receive(buffer []byte) (n int, key flowKey, err error) {
	control := make([]byte, unix.CmsgSpace(unix.SizeofSockaddrInet6))
	n, controlBytes, _, client, err := s.udp.ReadMsgUDPAddrPort(buffer, control)
	if err != nil {
		return 0, flowKey{}, err
	}
	to, err := originalDestination(control[:controlBytes])
	return n, flowKey{client: client, to: to}, err
}

func originalDestination(control []byte) (netip.AddrPort, error) {
	messages, _ := unix.ParseSocketControlMessage(control) // there are none after an error
	for i := range messages {
		address, _ := unix.ParseOrigDstAddr(&messages[i]) // nil for other messages
		if to, ok := address.(*unix.SockaddrInet6); ok {
			return netip.AddrPortFrom(netip.AddrFrom16(to.Addr), uint16(to.Port)), nil
		}
	}
	return netip.AddrPort{}, errors.New("the datagram has no destination")
}

// reply sends a datagram to a client, from the address that the client has sent to. The datagram begins with
// udpHeaderBytes of free space.
func (s *Sockets) reply(key flowKey, datagram []byte) error {
	header := binary.BigEndian.AppendUint16(datagram[:0], key.to.Port())
	header = binary.BigEndian.AppendUint16(header, key.client.Port())
	binary.BigEndian.PutUint16(datagram[len(header):], uint16(len(datagram)))
	clear(datagram[udpChecksumOffset:udpHeaderBytes]) // the kernel fills it in
	source := unix.PktInfo6(&unix.Inet6Pktinfo{Addr: key.to.Addr().As16()})
	client := &net.IPAddr{IP: key.client.Addr().AsSlice()}
	_, _, err := s.replies.WriteMsgIP(datagram, source, client)
	if err != nil { // it may be the ICMP error of an earlier datagram, even to another client
		_, _, err = s.replies.WriteMsgIP(datagram, source, client)
	}
	return err
}
