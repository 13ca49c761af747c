package docker

import (
	"bytes"
	"slices"

	"github.com/docker/docker/api/types/versions"
)

const (
	// followVersion is the API version of Docker Engine 23. Older engines repeat lines when a log that is being
	// followed rotates: they read the new file, mistake its smaller size for a truncation, and read it again.
	followVersion = "1.42"
	// rememberedLines is more lines than a log file of the default size holds.
	rememberedLines = 200_000
)

// withoutReplays wraps take so that it gets each piece of a followed log only once.
func (e engineLog) withoutReplays(take func(int, piece) error) func(int, piece) error {
	if !versions.LessThan(e.cli.ClientVersion(), followVersion) {
		return take
	}
	var streams [2]replayFilter
	return func(stream int, p piece) error {
		if streams[stream].repeats(p) {
			return nil
		}
		return take(stream, p)
	}
}

// replayFilter recognizes the pieces of one stream that it has seen before. Lines are told apart by their times.
type replayFilter struct {
	times     []int64 // of recent lines, in the order of their arrival
	pieces    int     // of the newest line, so far
	text      []byte  // of the newest piece
	replaying bool
	skip      int // how many pieces of the newest line the replay has yet to repeat
}

// repeats reports whether a piece has been seen before.
func (f *replayFilter) repeats(p piece) bool {
	if len(f.times) == 0 {
		f.begin(p)
		return false
	}
	newest, complete := f.times[len(f.times)-1], bytes.HasSuffix(f.text, []byte("\n"))
	switch {
	case p.at < newest && (f.replaying || slices.Contains(f.times, p.at)): // otherwise the clock was set back
		f.replaying = true
		f.skip = f.pieces
		return true
	case p.at == newest && f.skip > 0:
		f.skip--
		f.replaying = f.skip > 0
		return true
	case p.at == newest && complete && bytes.Equal(p.text, f.text): // the new file had only this line
		return true
	case p.at == newest:
		f.pieces++
		f.text = append(f.text[:0], p.text...)
	default:
		f.begin(p)
	}
	return false
}

// begin records the first piece of a new line.
func (f *replayFilter) begin(p piece) {
	if len(f.times) == 2*rememberedLines {
		f.times = slices.Delete(f.times, 0, rememberedLines)
	}
	*f = replayFilter{times: append(f.times, p.at), pieces: 1, text: append(f.text[:0], p.text...)}
}
