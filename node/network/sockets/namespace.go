package sockets

import (
	"encoding/binary"
	"fmt"
	"io"
	"net/netip"
	"os"
	"time"
	"unsafe"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// From linux/inet_diag.h.
const (
	getTCPSockets    = 18 // TCPDIAG_GETSOCK; unlike SOCK_DIAG_BY_FAMILY, it lists IPv4 and IPv6 in one pass
	requestSize      = 60 // of inet_diag_req
	extensionsOffset = 3
	statesOffset     = 52
	responseSize     = 72 // of inet_diag_msg, which attributes follow
	stateOffset      = 1
	portOffset       = 4
	peerPortOffset   = 6
	addressOffset    = 8
	peerOffset       = 24
	inodeOffset      = 68
	attrInfo         = 2
	attrIPv6Only     = 11
)

const (
	// maxFirstByte is how soon a client sends its request. Browsers also open connections that they never use.
	maxFirstByte = time.Second
	// maxRequestAge tells a request from a message that needs no response.
	maxRequestAge = 30 * time.Second
	// maxResponsePause tells a response that is still being sent from a connection that is idle.
	maxResponsePause = 2 * time.Second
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
	const states = 1<<unix.BPF_TCP_ESTABLISHED | 1<<unix.BPF_TCP_TIME_WAIT | 1<<unix.BPF_TCP_SYN_RECV
	responses, err := dump(ns, states|1<<unix.BPF_TCP_LISTEN)
	isListening := map[uint16]bool{}
	for _, response := range responses {
		if len(response.Data) < responseSize {
			return nil, fmt.Errorf("decode a connection: %w", io.ErrUnexpectedEOF)
		}
		switch c := parseConnection(response.Data); {
		case response.Data[stateOffset] == unix.BPF_TCP_LISTEN:
			isListening[c.Port] = true
		case !c.Peer.IsLoopback():
			all = append(all, c)
		}
	}
	for i, c := range all {
		all[i].AwaitsResponse = c.AwaitsResponse && isListening[c.Port]
		all[i].IsResponding = c.IsResponding && isListening[c.Port]
	}
	return all, err
}

func parseConnection(data []byte) runtime.Connection {
	c := runtime.Connection{
		Port:           binary.BigEndian.Uint16(data[portOffset:]),
		Peer:           netip.AddrFrom16([16]byte(data[peerOffset:])).Unmap(),
		PeerPort:       binary.BigEndian.Uint16(data[peerPortOffset:]),
		IsClosed:       data[stateOffset] == unix.BPF_TCP_TIME_WAIT,
		AwaitsResponse: data[stateOffset] == unix.BPF_TCP_SYN_RECV,
	}
	if data[0] == unix.AF_INET {
		c.Peer = netip.AddrFrom4([4]byte(data[peerOffset:]))
	}
	if info, ok := parseTCPInfo(data[responseSize:]); ok && data[stateOffset] == unix.BPF_TCP_ESTABLISHED {
		c.Sent, c.Received = info.Data_segs_out, info.Data_segs_in
		c.AwaitsResponse = awaitsResponse(&info)
		pause := time.Duration(info.Last_data_sent) * time.Millisecond
		c.IsResponding = !c.AwaitsResponse && c.Sent > 0 && pause < maxResponsePause
	}
	return c
}

// parseTCPInfo finds the statistics among the attributes of a socket. Those that an older kernel lacks are zero.
func parseTCPInfo(attributes []byte) (info unix.TCPInfo, ok bool) {
	decoder, err := netlink.NewAttributeDecoder(attributes)
	for err == nil && decoder.Next() {
		if decoder.Type() == attrInfo {
			copy((*[unix.SizeofTCPInfo]byte)(unsafe.Pointer(&info))[:], decoder.Bytes()) // the struct has padding
			return info, true
		}
	}
	return info, false
}

// awaitsResponse reports whether a client has recently sent something that got no response, or is about to.
func awaitsResponse(info *unix.TCPInfo) bool {
	silence := time.Duration(info.Last_data_recv) * time.Millisecond
	if info.Data_segs_in == 0 {
		return info.Data_segs_out == 0 && silence < maxFirstByte
	}
	hasLastWord := info.Data_segs_out == 0 || info.Last_data_recv < info.Last_data_sent
	return hasLastWord && silence < maxRequestAge
}

// dump returns an inet_diag_msg for each TCP socket whose state is in a bit mask. A nil ns is that of this thread.
func dump(ns *os.File, states uint32) ([]netlink.Message, error) {
	var config netlink.Config
	if ns != nil {
		config.NetNS = int(ns.Fd())
	}
	conn, err := netlink.Dial(unix.NETLINK_SOCK_DIAG, &config)
	if err != nil {
		return nil, fmt.Errorf("open sock_diag: %w", err)
	}
	defer conn.Close()
	var request [requestSize]byte
	request[extensionsOffset] = 1 << (attrInfo - 1)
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
