// Package gitclient lists the refs of a Git repository and fetches packs, over HTTP or SSH. It stores nothing. go-git's
// own client is not used, because it lacks version 2 of the protocol, keeps its settings in global variables, and
// cannot cancel an SSH handshake. Start at DialHTTP or DialSSH.
package gitclient

import (
	"errors"
	"fmt"
	"io"
	"strings"
)

// Errors that begin the host's own message.
var (
	ErrDenied   = errors.New("access denied")
	ErrNotFound = errors.New("repository not found")
)

// ErrProtocol means that the host may be no Git server. The rest of the message may quote its response.
var ErrProtocol = errors.New("the response is not Git's protocol")

// maxMessageBytes limits how much of a host's message an error has.
const maxMessageBytes = 1 << 10

// Version is a version of Git's protocol.
type Version int

const (
	// Version0 begins with a list of all refs. Every host supports it.
	Version0 Version = iota
	// Version2 lists only the refs that are asked for. A host that does not support it responds in Version0.
	Version2
)

// Conn is a connection to git-upload-pack. It serves one call of FindRef, or ListRefs and then Fetch, or only Fetch.
// It ends when the context of its Dial function is done.
type Conn struct {
	// URL is where commands are sent over HTTP. See HTTP.Version2URL.
	URL string

	// advertisement is what the host sends first: its capabilities in version 2 of the protocol, and all refs in
	// version 0. It is nil once it has been read, or if the host is known to speak version 2.
	advertisement io.Reader
	refs          *Refs // what the host has listed so far
	send          func(command []byte) (io.Reader, error)
	closers       []io.Closer
}

// Close releases the connection.
func (c *Conn) Close() {
	for _, closer := range c.closers {
		_ = closer.Close() // nothing is written that matters
	}
}

// Special pkt-lines.
const (
	flush     = "0000"
	delimiter = "0001"
)

// pktLines encodes lines as pkt-lines: each begins with its length in hexadecimal.
func pktLines(lines ...string) string {
	var encoded strings.Builder
	for _, line := range lines {
		fmt.Fprintf(&encoded, "%04x%s\n", len(line)+5, line)
	}
	return encoded.String()
}

// command encodes a command in version 2 of the protocol.
func command(name string, arguments ...string) []byte {
	return []byte(pktLines("command="+name) + delimiter + pktLines(arguments...) + flush)
}
