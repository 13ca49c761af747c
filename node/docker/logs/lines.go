package logs

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/client"
	"github.com/docker/docker/pkg/stdcopy"
)

const (
	// MaxLine is how many bytes of a line are buffered while waiting for its newline. A longer line is forwarded in
	// parts.
	MaxLine = 1 << 20
	// EngineChunk is the length at which the engine splits a line into chunks.
	EngineChunk = 16 << 10
	// maxChunk exceeds the size of a chunk with its timestamp, even if every byte was invalid UTF-8 and became a
	// three-byte replacement character.
	maxChunk = 4 * EngineChunk
)

// engineLog reads the log that the engine keeps of a container's output.
type engineLog struct {
	cli      *client.Client
	id       string
	terminal bool // the container has a TTY, so its output is a single stream without frames
}

// logChunk is a line, or a part of a long line, as the engine stores it. Only the last part ends with a newline.
type logChunk struct {
	timestamp []byte // the time as the engine writes it; all chunks of a line have the time of the line's start
	unixNano  int64  // the same time in nanoseconds since 1970
	text      []byte
}

func (e engineLog) open(ctx context.Context, options container.LogsOptions) (io.ReadCloser, error) {
	options.ShowStdout = true
	options.ShowStderr = true
	options.Timestamps = true
	return e.cli.ContainerLogs(ctx, e.id, options)
}

// openTimeout is how long openAsync waits for the engine. Some engines do not respond to a follow request until the
// container writes something.
const openTimeout = time.Second

// openAsync is like open but returns within openTimeout. Calling response blocks until the engine responds. err is
// open's error if open failed within the timeout.
func (e engineLog) openAsync(
	ctx context.Context, options container.LogsOptions,
) (response func() (io.ReadCloser, error), err error) {
	response = sync.OnceValues(func() (io.ReadCloser, error) { return e.open(ctx, options) })
	opened := make(chan error, 1)
	go func() {
		_, err := response()
		opened <- err
	}()
	select {
	case err := <-opened:
		return response, err
	case <-time.After(openTimeout):
		return response, nil
	}
}

// forEachChunk calls emit for each chunk, with the number of the stream that it comes from. The chunk is valid until
// emit returns.
func (e engineLog) forEachChunk(from io.Reader, emit func(stream int, p logChunk) error) error {
	if !e.terminal {
		_, err := stdcopy.StdCopy(chunkWriter{0, emit}, chunkWriter{1, emit}, from)
		return err
	}
	chunks := bufio.NewScanner(from)
	chunks.Buffer(make([]byte, 0, maxChunk), maxChunk)
	chunks.Split(splitTerminal)
	for chunks.Scan() {
		if err := emit(0, parseChunk(chunks.Bytes())); err != nil {
			return err
		}
	}
	return chunks.Err()
}

// chunkWriter receives the chunks of one stream. The engine sends each chunk as a frame, and stdcopy writes each frame
// with one Write.
type chunkWriter struct {
	stream int
	emit   func(int, logChunk) error
}

func (w chunkWriter) Write(frame []byte) (int, error) {
	return len(frame), w.emit(w.stream, parseChunk(frame))
}

func parseChunk(raw []byte) logChunk {
	stamp, text, _ := bytes.Cut(raw, []byte(" "))
	at, err := time.Parse(time.RFC3339Nano, string(stamp))
	if err != nil {
		return logChunk{text: raw} // engines always send a time
	}
	return logChunk{timestamp: stamp, unixNano: at.UnixNano(), text: text}
}

// splitTerminal is a bufio.SplitFunc for the output of a terminal, which has no frames. Where a long line continues in
// another chunk, the line's time is repeated in the middle of the text.
func splitTerminal(data []byte, atEOF bool) (int, []byte, error) {
	end := bytes.IndexByte(data, '\n') + 1
	if stamp := bytes.IndexByte(data, ' ') + 1; stamp > 0 && len(data) > stamp+EngineChunk {
		rest := data[stamp+EngineChunk:]
		if again := bytes.Index(rest, data[:stamp]); again >= 0 && (end == 0 || stamp+EngineChunk+again < end) {
			end = stamp + EngineChunk + again
		}
	}
	if end == 0 && (atEOF || len(data) == maxChunk) {
		end = len(data)
	}
	if end == 0 {
		return 0, nil, nil
	}
	return end, data[:end], nil
}

// lineAssembler joins chunks into lines again and writes the lines that are wanted.
type lineAssembler struct {
	to          io.Writer
	timestamps  bool                // write each line's time before it
	wants       func(l lineID) bool // called once for each line, in order
	streamNames bool                // write each line's stream before its time

	lines        [2]logLine // the current line of each stream
	unterminated lineID     // the last line written, if it has no newline yet; else zero
}

// lineID identifies a line.
type lineID struct {
	stream int
	at     int64 // ns since 1970
}

// logLine is a line that is being put together.
type logLine struct {
	lineID
	timestamp []byte
	text      []byte // the part not yet written
	decided   bool   // wants was called for this line
	wanted    bool   // the result of wants
}

// add adds a chunk to its line. A chunk with a different timestamp starts a new line, even if the previous line has no
// newline: its program may have exited, and some engines lose the newline of a long line.
func (l *lineAssembler) add(stream int, p logChunk) error {
	line := &l.lines[stream]
	if line.at != p.unixNano {
		if err := l.write(line); err != nil {
			return err
		}
		line.lineID = lineID{stream, p.unixNano}
		line.timestamp = append(line.timestamp[:0], p.timestamp...)
		line.decided = false
	}
	line.text = append(line.text, p.text...)
	complete := bytes.HasSuffix(p.text, []byte("\n"))
	if !complete && len(line.text) < MaxLine {
		return nil
	}
	err := l.write(line)
	line.decided = line.decided && !complete
	return err
}

// flush writes the last lines of both streams, even without a newline.
func (l *lineAssembler) flush() error { return errors.Join(l.write(&l.lines[0]), l.write(&l.lines[1])) }

// write writes the buffered text of a line. If a different line was written last and has no newline yet, write adds
// that newline first.
func (l *lineAssembler) write(line *logLine) error {
	defer func() { line.text = line.text[:0] }()
	if len(line.text) == 0 {
		return nil
	}
	if !line.decided {
		line.wanted = l.wants(line.lineID)
		line.decided = true
	}
	if !line.wanted {
		return nil
	}
	var out []byte
	if l.unterminated != line.lineID {
		if l.unterminated != (lineID{}) {
			out = append(out, '\n')
		}
		if l.streamNames {
			out = append(append(out, streamNames[line.stream]...), ' ')
		}
		if l.timestamps {
			out = append(append(out, line.timestamp...), ' ')
		}
	}
	out = append(out, line.text...)
	l.unterminated = line.lineID
	if out[len(out)-1] == '\n' {
		l.unterminated = lineID{}
	}
	_, err := l.to.Write(out)
	return err
}
