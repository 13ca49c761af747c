package sockets

import (
	"encoding/binary"
	"fmt"
	"io"
	"net/netip"
	"os"
	"slices"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// From linux/inet_diag.h.
const (
	getTCPSockets = 18 // TCPDIAG_GETSOCK; unlike SOCK_DIAG_BY_FAMILY, it lists IPv4 and IPv6 in one pass
	requestSize   = 60 // of inet_diag_req
	statesOffset  = 52
	responseSize  = 72 // of inet_diag_msg, which attributes follow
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

// IsConnectedIn reports whether a network namespace has a TCP connection to another address than loopback, or has
// closed one within the last minute. It walks the connection hash table of the whole host, so call it rarely.
func IsConnectedIn(ns *os.File) (bool, error) {
	responses, err := dump(ns, 1<<unix.BPF_TCP_ESTABLISHED|1<<unix.BPF_TCP_TIME_WAIT)
	return slices.ContainsFunc(responses, hasRemotePeer), err
}

func hasRemotePeer(response netlink.Message) bool {
	data := response.Data
	switch {
	case len(data) < responseSize:
		return false
	case data[0] == unix.AF_INET:
		return !netip.AddrFrom4([4]byte(data[peerOffset:])).IsLoopback()
	}
	return !netip.AddrFrom16([16]byte(data[peerOffset:])).IsLoopback()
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
