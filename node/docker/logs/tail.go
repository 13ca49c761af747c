package logs

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/docker/docker/api/types/container"
)

const (
	allChunks = "all"
	noChunks  = "0"
	// TailSlack is how many chunks the container may write between two requests to the engine without a line being
	// missed.
	TailSlack = 100
	// tailGrowth multiplies the number of requested chunks when a response has too few whole lines.
	tailGrowth = 8
	// maxTail exceeds the number of lines that a container's log can have.
	maxTail = 1 << 28
)

// logStart describes where the last lines of a log start.
type logStart struct {
	chunks  string // how many chunks to request from the engine
	first   lineID // the first wanted line; zero if all are wanted
	newest  int64  // the time of the newest chunk when the start was determined
	started bool   // reached has returned true
}

// reached reports whether the first wanted line is l or an earlier line. If the container has written so much that the
// engine's response no longer contains that line, the output starts with the first line that is new.
func (s *logStart) reached(l lineID) bool {
	s.started = s.started || s.first == lineID{} || l == s.first || l.at > s.newest
	return s.started
}

// findTailStart finds where the last lines of a log start; nil means all lines. If the log cannot be read, it counts
// chunks instead of lines.
func (e engineLog) findTailStart(ctx context.Context, lines *int) *logStart {
	if lines == nil || *lines >= maxTail {
		return &logStart{chunks: allChunks}
	}
	if *lines <= 0 {
		return &logStart{chunks: noChunks}
	}
	for chunks := *lines + 1; ; chunks *= tailGrowth {
		found, err := e.readTail(ctx, chunks)
		if err != nil {
			return &logStart{chunks: strconv.Itoa(*lines)}
		}
		whole := found.chunks < chunks
		if whole && len(found.lines) <= *lines {
			return &logStart{chunks: allChunks}
		}
		wanted := found.lines[max(0, len(found.lines)-*lines):]
		if whole || len(wanted) == *lines && found.hasWhole(wanted) {
			return &logStart{
				chunks: strconv.Itoa(chunks + TailSlack),
				first:  wanted[0],
				newest: found.newest,
			}
		}
	}
}

// logTail describes the last chunks of a log.
type logTail struct {
	chunks int      // number of chunks
	oldest int64    // time of the first chunk
	newest int64    // time of the newest chunk
	lines  []lineID // the lines that the chunks belong to
}

// readTail reads the last chunks of the log.
func (e engineLog) readTail(ctx context.Context, chunks int) (found logTail, err error) {
	from, err := e.open(ctx, container.LogsOptions{Tail: strconv.Itoa(chunks)})
	if err != nil {
		return found, err
	}
	lines := &lineAssembler{wants: func(l lineID) bool {
		found.lines = append(found.lines, l)
		return false
	}}
	err = e.forEachChunk(from, func(source int, p logChunk) error {
		if found.chunks == 0 {
			found.oldest = p.unixNano
		}
		found.chunks++
		found.newest = max(found.newest, p.unixNano)
		return lines.add(source, p)
	})
	return found, errors.Join(err, lines.flush(), from.Close())
}

// hasWhole reports whether these lines are complete, from their first chunk on. All chunks of a line have the same
// time, so a line whose start was cut off is not newer than the oldest chunk.
func (l logTail) hasWhole(lines []lineID) bool {
	return !slices.ContainsFunc(lines, func(line lineID) bool { return line.at <= l.oldest })
}
