// Package calls carries HTTP requests over one connection in frames of its own. Agents send small requests, most of
// which wait for their answer, and there are thousands of agents: each costs a server less than half of what it would
// cost over HTTP/2 (see DESIGN.md). The package does not depend on what the requests mean. Start at Transport for the
// client and at Serve for the server.
package calls

import (
	"encoding/binary"
	"io"
	"net"
	"slices"
	"time"
)

// Protocol is the name by which both sides agree on this protocol in the TLS handshake (ALPN).
const Protocol = "mainstay-calls/1"

// head is the header of a frame. In a request, it is followed by the path, a line feed and the body; in an answer, by a
// part of the body.
type head struct {
	size   uint32 // length of the payload
	call   uint32 // the client's number for the request, repeated in the answer
	status uint16 // the HTTP status of an answer
	flags  uint16 // of an answer
}

// Flags of an answer.
const (
	more    = 1 << iota // another part follows
	closing             // the client must send further requests over another connection
)

const headSize = 12

func (h head) append(to []byte) []byte {
	to = binary.BigEndian.AppendUint32(to, h.size)
	to = binary.BigEndian.AppendUint32(to, h.call)
	to = binary.BigEndian.AppendUint16(to, h.status)
	return binary.BigEndian.AppendUint16(to, h.flags)
}

func readHead(from io.Reader) (head, error) {
	var raw [headSize]byte
	if _, err := io.ReadFull(from, raw[:]); err != nil {
		return head{}, err
	}
	return head{
		size:   binary.BigEndian.Uint32(raw[:]),
		call:   binary.BigEndian.Uint32(raw[4:]),
		status: binary.BigEndian.Uint16(raw[8:]),
		flags:  binary.BigEndian.Uint16(raw[10:]),
	}, nil
}

// readStep is how much memory is allocated at a time for a frame, because the other side may announce more than it
// sends.
const readStep = 1 << 20

// read reads size bytes and returns them appended to have.
func read(from io.Reader, have []byte, size int) ([]byte, error) {
	for size > 0 {
		n := min(size, readStep)
		start := len(have)
		have = append(have, make([]byte, n)...)
		if _, err := io.ReadFull(from, have[start:]); err != nil {
			return nil, err
		}
		size -= n
	}
	return have, nil
}

const (
	// sendSize is how many bytes are written at a time, and sendTime is how long the other side may take to receive
	// them.
	sendSize = 64 << 10
	sendTime = 10 * time.Second
)

// write sends a frame. If that fails, it closes the connection, because the frame may have been sent in part.
func write(to net.Conn, h head, part []byte) (err error) {
	h.size = uint32(len(part))
	first := min(len(part), sendSize)
	if err = send(to, append(h.append(make([]byte, 0, headSize+first)), part[:first]...)); err == nil {
		for rest := range slices.Chunk(part[first:], sendSize) {
			if err = send(to, rest); err != nil {
				break
			}
		}
	}
	if err != nil {
		to.Close()
	}
	return err
}

func send(to net.Conn, bytes []byte) error {
	if err := to.SetWriteDeadline(time.Now().Add(sendTime)); err != nil {
		return err
	}
	_, err := to.Write(bytes)
	return err
}
