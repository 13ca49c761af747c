package httptap

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"net/netip"
	"strconv"
	"strings"
)

// segment is a TCP segment between a Pod and its client.
type segment struct {
	isToPod     bool
	pod, client netip.AddrPort
	// position is how far the Pod's side of the stream has got: the sequence number of a segment from the Pod, or the
	// acknowledgment number of one to it. So a response has the position of its request.
	position  uint32
	isClosing bool
	payload   []byte // may be cut off
}

// parseSegment parses an IPv4 packet that the filter has accepted.
func parseSegment(packet []byte, isToPod bool) (_ segment, ok bool) {
	if len(packet) < minHeaderLength {
		return segment{}, false
	}
	// Ethernet pads short frames. The length is 0 in packets of more than 64 KiB.
	if length := int(binary.BigEndian.Uint16(packet[ipTotalLength:])); length > 0 && length < len(packet) {
		packet = packet[:length]
	}
	ipLength := int(packet[0]&0x0f) * 4
	if ipLength < minHeaderLength || len(packet) < ipLength+minHeaderLength {
		return segment{}, false
	}
	tcp := packet[ipLength:]
	tcpLength := int(tcp[tcpDataOffset]>>4) * 4
	if tcpLength < minHeaderLength || len(tcp) < tcpLength {
		return segment{}, false
	}
	addrPort := func(address, port int) netip.AddrPort {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte(packet[address:])), binary.BigEndian.Uint16(tcp[port:]))
	}
	s := segment{
		isToPod:   isToPod,
		pod:       addrPort(ipSource, tcpSourcePort),
		client:    addrPort(ipDestination, tcpDestinationPort),
		position:  binary.BigEndian.Uint32(tcp[tcpSequence:]),
		isClosing: tcp[tcpFlags]&closingFlags != 0,
		payload:   tcp[tcpLength:],
	}
	if isToPod {
		s.pod, s.client = s.client, s.pod
		s.position = binary.BigEndian.Uint32(tcp[tcpAcknowledgment:])
	}
	return s, true
}

// head is the first line and the headers of an HTTP/1 message, as far as they are known. net/http cannot parse it,
// because its end may be missing.
type head struct {
	firstLine  string
	headers    string // whole lines
	isComplete bool
}

// parseHead returns the head at the start of some data, and what follows it.
func parseHead(data []byte) (h head, rest []byte) {
	length := 0
	for line := range bytes.Lines(data) {
		if !bytes.HasSuffix(line, []byte("\n")) {
			break
		}
		length += len(line)
		if h.isComplete = len(bytes.TrimSpace(line)) == 0; h.isComplete {
			break
		}
	}
	h.firstLine, h.headers, _ = strings.Cut(string(data[:length]), "\n")
	return h, data[length:]
}

// header returns the last value of a header, or "".
func (h head) header(name string) (value string) {
	for line := range strings.Lines(h.headers) {
		if len(line) > len(name) && line[len(name)] == ':' && strings.EqualFold(line[:len(name)], name) {
			value = strings.TrimSpace(line[len(name)+1:])
		}
	}
	return value
}

// requestLine returns false unless the head is that of a request.
func (h head) requestLine() (method, target string, ok bool) {
	method, rest, _ := strings.Cut(h.firstLine, " ")
	target, version, _ := strings.Cut(rest, " ")
	return method, target, strings.HasPrefix(version, "HTTP/1.")
}

// status returns 0 unless the head is that of a response.
func (h head) status() int {
	fields := strings.Fields(h.firstLine)
	if len(fields) < 2 || !strings.HasPrefix(fields[0], "HTTP/1.") {
		return 0
	}
	status, _ := strconv.Atoi(fields[1])
	return status
}

// mayHaveBody reports whether the client may have more to send.
func (h head) mayHaveBody() bool {
	hasLength := cmp.Or(h.header("Content-Length"), "0") != "0"
	return !h.isComplete || hasLength || h.header("Transfer-Encoding") != ""
}

// isFromAgent reports whether a request is a probe or a lifecycle hook. Those say nothing of what clients get.
func (h head) isFromAgent() bool {
	agent := h.header("User-Agent")
	return strings.HasPrefix(agent, "kube-probe/") || strings.HasPrefix(agent, "kube-lifecycle/")
}
