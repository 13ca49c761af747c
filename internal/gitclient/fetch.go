package gitclient

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/sideband"
)

// Request asks a host for a pack.
type Request struct {
	Refs        []plumbing.ReferenceName // their commits are added to Wants; a ref that does not exist is ignored
	Wants       []plumbing.Hash
	Haves       []plumbing.Hash // the commits that need not be sent
	Depth       int             // 0 for the whole history; otherwise Haves lack their parents
	Thin        bool            // deltas may be based on the files of Haves
	CommitsOnly bool            // a host that does not support filters sends trees and files anyway
}

// Receiver reads the pack that a host sends for wants.
type Receiver func(pack io.Reader, wants []plumbing.Hash) error

// Fetch sends a request, and passes the pack to receive. It does not call receive if nothing is missing.
func (c *Conn) Fetch(request Request, receive Receiver) error {
	if err := c.readAdvertisement(""); err != nil {
		return err
	}
	for _, ref := range request.Refs {
		if err := c.listPrefix(ref.String()); err != nil {
			return err
		}
		if hash, exists := c.refs.Hashes[ref]; exists {
			request.Wants = append(request.Wants, hash)
		}
	}
	var missing []plumbing.Hash
	for _, hash := range request.Wants {
		if !slices.Contains(request.Haves, hash) && !slices.Contains(missing, hash) {
			missing = append(missing, hash)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	resp, err := c.send(request.encode(missing, c.refs))
	if err != nil {
		return err
	}
	pack, err := skipToPack(bufio.NewReader(resp))
	if err != nil {
		return err
	}
	return receive(pack, request.Wants)
}

// encode returns the request in the version of the protocol that a host speaks, with the features that it supports.
func (r Request) encode(missing []plumbing.Hash, host *Refs) []byte {
	wants, haves := linesOf("want", missing), append(linesOf("have", r.Haves), "done")
	options := []string{"no-progress", "ofs-delta"}
	if r.Thin {
		options = append(options, "thin-pack")
	}
	var features []string
	if r.Depth > 0 && host.Supports("shallow") {
		wants = slices.Concat(wants, linesOf("shallow", r.Haves), []string{"deepen " + strconv.Itoa(r.Depth)})
		features = append(features, "shallow")
	}
	if r.CommitsOnly && host.Supports("filter") {
		wants, features = append(wants, "filter tree:0"), append(features, "filter")
	}
	if host.Version == Version2 {
		return command("fetch", slices.Concat(options, wants, haves)...)
	}
	// Azure DevOps responds with 400 to a request without multi_ack.
	capabilities := slices.Concat(options, features, []string{"multi_ack", "multi_ack_detailed", "side-band-64k"})
	for _, capability := range capabilities {
		if host.Supports(capability) {
			wants[0] += " " + capability
		}
	}
	return []byte(pktLines(wants...) + flush + pktLines(haves...))
}

func linesOf(verb string, hashes []plumbing.Hash) (lines []string) {
	for _, hash := range hashes {
		lines = append(lines, verb+" "+hash.String())
	}
	return lines
}

// skipToPack reads the lines that come before the pack, in any version of the protocol, and returns the pack. The lines
// do not matter, because the request has ended the negotiation.
func skipToPack(resp *bufio.Reader) (io.Reader, error) {
	const lengthSize = len(flush)
	for {
		start, err := resp.Peek(lengthSize + 1)
		if err != nil {
			return nil, err
		}
		if string(start[:lengthSize]) == "PACK" { // the host has no sideband
			return resp, nil
		}
		length, err := strconv.ParseUint(string(start[:lengthSize]), 16, 16)
		if err != nil {
			return nil, ErrProtocol
		}
		if int(length) > lengthSize && sideband.Channel(start[lengthSize]) <= sideband.ErrorMessage {
			return sideband.NewDemuxer(sideband.Sideband64k, resp), nil
		}
		line := make([]byte, max(int(length), lengthSize))
		if _, err := io.ReadFull(resp, line); err != nil {
			return nil, err
		}
		if message, failed := strings.CutPrefix(string(line[lengthSize:]), "ERR "); failed {
			return nil, fmt.Errorf("the host says %q", strings.TrimSpace(message))
		}
	}
}
