package logs

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/versions"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
)

const (
	// minFollowAPIVersion is the API version of Docker Engine 23. Older engines follow a log with two faults:
	//   - When the log rotates, they read the new file, mistake its smaller size for a truncation, and read it again.
	//   - When the container exits, they may end the response without the lines that it wrote last.
	minFollowAPIVersion = "1.42"
	// replayWindow exceeds the number of lines in a log file of the default size.
	replayWindow = 200_000
	// streamSkew is how much older a chunk may be than the chunk before it, if they come from different streams.
	streamSkew = time.Second
)

// followsReliably reports whether the engine sends each chunk of a followed log exactly once.
func (e engineLog) followsReliably() bool {
	return !versions.LessThan(e.cli.ClientVersion(), minFollowAPIVersion)
}

// follower follows a log on an older engine, and emits each chunk exactly once.
type follower struct {
	log   engineLog
	since time.Time // older chunks were not requested; zero if all were
	emit  func(int, logChunk) error

	streams    [2]replayFilter
	lastStream int // the stream of the last chunk that was emitted
}

// follow emits the chunks of a response, and then those that the engine left out at its end.
func (f *follower) follow(ctx context.Context, response io.Reader) error {
	err := f.log.forEachChunk(response, func(stream int, p logChunk) error {
		if f.streams[stream].isReplay(p) {
			return nil
		}
		f.lastStream = stream
		return f.emit(stream, p)
	})
	if err != nil {
		return err
	}
	return f.catchUp(ctx)
}

// catchUp reads the end of the log again, and emits the chunks after the last one that was emitted.
func (f *follower) catchUp(ctx context.Context) error {
	last, since := f.streams[f.lastStream], f.since
	skipping := len(last.times) > 0
	if skipping {
		since = time.Unix(0, last.newest()).Add(-streamSkew)
	}
	var options container.LogsOptions
	if !since.IsZero() {
		options.Since = engine.Timestamp(since)
	}
	from, err := f.log.open(ctx, options)
	if cerrdefs.IsNotFound(err) || cerrdefs.IsConflict(err) {
		return nil // the container has been removed, or is being removed, with its log
	}
	if err != nil {
		return err
	}
	chunks := 0 // of the last line, so far
	err = f.log.forEachChunk(from, func(stream int, p logChunk) error {
		if !skipping {
			return f.emit(stream, p)
		}
		if stream == f.lastStream && p.unixNano == last.newest() {
			chunks++
			skipping = chunks < last.chunks || !bytes.Equal(p.text, last.text)
		}
		return nil
	})
	return errors.Join(err, from.Close())
}

// replayFilter recognizes the chunks of one stream that it has seen before. Lines are distinguished by their times.
type replayFilter struct {
	times     []int64 // timestamps of recent lines, in arrival order
	chunks    int     // number of chunks of the newest line so far
	text      []byte  // text of the newest chunk
	replaying bool
	skip      int // how many chunks of the newest line the replay has yet to repeat
}

// isReplay reports whether a chunk has been seen before.
func (f *replayFilter) isReplay(p logChunk) bool {
	if len(f.times) == 0 {
		f.startLine(p)
		return false
	}
	newest, complete := f.newest(), bytes.HasSuffix(f.text, []byte("\n"))
	switch {
	case p.unixNano < newest && (f.replaying || slices.Contains(f.times, p.unixNano)):
		// An older timestamp that was never seen is not a replay: the clock was set back.
		f.replaying = true
		f.skip = f.chunks
		return true
	case p.unixNano == newest && f.skip > 0:
		f.skip--
		f.replaying = f.skip > 0
		return true
	case p.unixNano == newest && complete && bytes.Equal(p.text, f.text): // the new file had only this line
		return true
	case p.unixNano == newest:
		f.chunks++
		f.text = append(f.text[:0], p.text...)
	default:
		f.startLine(p)
	}
	return false
}

// newest returns the time of the newest line. There must be one.
func (f *replayFilter) newest() int64 { return f.times[len(f.times)-1] }

// startLine records the first chunk of a new line.
func (f *replayFilter) startLine(p logChunk) {
	if len(f.times) == 2*replayWindow {
		f.times = slices.Delete(f.times, 0, replayWindow)
	}
	*f = replayFilter{times: append(f.times, p.unixNano), chunks: 1, text: append(f.text[:0], p.text...)}
}
