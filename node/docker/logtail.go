package docker

import (
	"context"
	"errors"
	"strconv"

	"github.com/docker/docker/api/types/container"
)

const (
	allPieces = "all"
	noPieces  = "0"
	// tailSlack is how many pieces the container may write between two requests to the engine without a line being
	// missed.
	tailSlack = 100
	// tailGrowth multiplies the number of requested pieces when a response has too few whole lines.
	tailGrowth = 8
	// maxTail is more lines than a container's log can have.
	maxTail = 1 << 28
)

// logStart describes where the last lines of a log start.
type logStart struct {
	pieces string // how many to request from the engine
	first  lineID // the first wanted line; zero if all are wanted
	newest int64  // the time of the newest piece when the start was determined
	begun  bool   // reached has returned true
}

// reached reports whether the first wanted line has been seen, which may be l itself. If the container has written so
// much that the engine's answer no longer contains that line, the output starts with the first line that is new.
func (s *logStart) reached(l lineID) bool {
	s.begun = s.begun || s.first == lineID{} || l == s.first || l.at > s.newest
	return s.begun
}

// tail finds where the last lines of a log start; nil means all lines. If the log cannot be read, it counts pieces
// instead of lines.
func (e engineLog) tail(ctx context.Context, lines *int) *logStart {
	if lines == nil || *lines >= maxTail {
		return &logStart{pieces: allPieces}
	}
	if *lines <= 0 {
		return &logStart{pieces: noPieces}
	}
	for pieces := *lines + 1; ; pieces *= tailGrowth {
		found, err := e.look(ctx, pieces)
		if err != nil {
			return &logStart{pieces: strconv.Itoa(*lines)}
		}
		whole := found.pieces < pieces
		if whole && len(found.lines) <= *lines {
			return &logStart{pieces: allPieces}
		}
		wanted := found.lines[max(0, len(found.lines)-*lines):]
		if whole || len(wanted) == *lines && found.holds(wanted) {
			return &logStart{
				pieces: strconv.Itoa(pieces + tailSlack),
				first:  wanted[0],
				newest: found.newest,
			}
		}
	}
}

// lastPieces describes the last pieces of a log.
type lastPieces struct {
	pieces int      // how many there are
	oldest int64    // time of the first piece
	newest int64    // time of the newest piece
	lines  []lineID // the lines that the pieces belong to
}

// look reads the last pieces of the log.
func (e engineLog) look(ctx context.Context, pieces int) (found lastPieces, err error) {
	from, err := e.open(ctx, container.LogsOptions{Tail: strconv.Itoa(pieces)})
	if err != nil {
		return found, err
	}
	lines := &logLines{wants: func(l lineID) bool {
		found.lines = append(found.lines, l)
		return false
	}}
	err = e.copy(from, func(source int, p piece) error {
		if found.pieces == 0 {
			found.oldest = p.at
		}
		found.pieces++
		found.newest = max(found.newest, p.at)
		return lines.take(source, p)
	})
	return found, errors.Join(err, lines.end(), from.Close())
}

// holds reports whether these lines are complete, from their first piece on. All pieces of a line have the same time,
// so a line whose start was cut off is not newer than the oldest piece.
func (l lastPieces) holds(lines []lineID) bool {
	for _, line := range lines {
		if line.at <= l.oldest {
			return false
		}
	}
	return true
}
