package sockets

import (
	"encoding/binary"
	"fmt"
	"io"
	"net/netip"
	"os"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// From linux/inet_diag.h.
const (
	getTCPSockets = 18 // TCPDIAG_GETSOCK; unlike SOCK_DIAG_BY_FAMILY, it lists IPv4 and IPv6 in one pass
	requestSize   = 60 // of inet_diag_req
	statesOffset  = 52
	responseSize  = 72 // of inet_diag_msg, which attributes follow
	stateOffset   = 1
	portOffset    = 4
	addressOffset = 8
	peerOffset    = 24
	attrIPv6Only  = 11
)

// ListeningIn returns the listening TCP sockets of a network namespace, in no order. A wildcard that accepts IPv4 is
// 0.0.0.0. It uses sock_diag, because reading a table in /proc walks the connection hash table of the whole host. That
// is too slow to repeat for each Pod. Unlike Listening, it fails on a kernel without the module tcp_diag.
func ListeningIn(ns *os.File) (all []netip.AddrPort, err error) {
	responses, err := dump(ns, 1<<unix.BPF_TCP_LISTEN)
	if err != nil {
		return nil, err
	}
	for _, response := range responses {
		socket, err := parseDiagResponse(response.Data)
		if err != nil {
			return nil, fmt.Errorf("decode a listening socket: %w", err)
		}
		all = append(all, socket)
	}
	return all, nil
}

// ConnectionsIn returns the TCP connections of a network namespace, except those on loopback. It walks the connection
// hash table of the whole host, so call it rarely.
func ConnectionsIn(ns *os.File) (all []runtime.Connection, err error) {
	responses, err := dump(ns, 1<<unix.BPF_TCP_ESTABLISHED|1<<unix.BPF_TCP_TIME_WAIT)
	for _, response := range responses {
		if len(response.Data) < responseSize {
			return nil, fmt.Errorf("decode a connection: %w", io.ErrUnexpectedEOF)
		}
		if c := parseConnection(response.Data); !c.Peer.IsLoopback() {
			all = append(all, c)
		}
	}
	return all, err
}

func parseConnection(data []byte) runtime.Connection {
	c := runtime.Connection{
		Port:     binary.BigEndian.Uint16(data[portOffset:]),
		Peer:     netip.AddrFrom16([16]byte(data[peerOffset:])).Unmap(),
		IsClosed: data[stateOffset] == unix.BPF_TCP_TIME_WAIT,
	}
	if data[0] == unix.AF_INET {
		c.Peer = netip.AddrFrom4([4]byte(data[peerOffset:]))
	}
	return c
}

// dump returns an inet_diag_msg for each TCP socket whose state is in a bit mask.
func dump(ns *os.File, states uint32) ([]netlink.Message, error) {
	conn, err := netlink.Dial(unix.NETLINK_SOCK_DIAG, &netlink.Config{NetNS: int(ns.Fd())})
	if err != nil {
		return nil, fmt.Errorf("open sock_diag: %w", err)
	}
	defer conn.Close()
	var request [requestSize]byte
	binary.NativeEndian.PutUint32(request[statesOffset:], states)
	responses, err := conn.Execute(netlink.Message{
		Header: netlink.Header{Type: getTCPSockets, Flags: netlink.Request | netlink.Dump},
		Data:   request[:],
	})
	if err != nil {
		return nil, fmt.Errorf("list sockets: %w", err)
	}
	return responses, nil
}

// parseDiagResponse returns the local address in an inet_diag_msg.
func parseDiagResponse(data []byte) (netip.AddrPort, error) {
	if len(data) < responseSize {
		return netip.AddrPort{}, io.ErrUnexpectedEOF
	}
	port := binary.BigEndian.Uint16(data[portOffset:])
	if data[0] == unix.AF_INET {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte(data[addressOffset:])), port), nil
	}
	attributes, err := netlink.NewAttributeDecoder(data[responseSize:])
	if err != nil {
		return netip.AddrPort{}, err
	}
	ip := netip.AddrFrom16([16]byte(data[addressOffset:])).Unmap()
	for attributes.Next() {
		if ip.IsUnspecified() && attributes.Type() == attrIPv6Only && attributes.Uint8() == 0 {
			ip = netip.IPv4Unspecified()
		}
	}
	return netip.AddrPortFrom(ip, port), attributes.Err()
}
