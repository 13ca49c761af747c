package docker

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
	// maxLine is how many bytes of a line are buffered until it ends. The rest of a longer line is passed on in parts.
	maxLine = 1 << 20
	// enginePiece is the length at which the engine splits a line into pieces.
	enginePiece = 16 << 10
	// maxPiece exceeds the size of a piece with its timestamp, even if every byte was invalid UTF-8 and became a
	// three-byte replacement character.
	maxPiece = 4 * enginePiece
)

// engineLog reads the log that the engine keeps of a container's output.
type engineLog struct {
	cli      *client.Client
	id       string
	terminal bool // the container has a TTY, so its output is a single stream without frames
}

// piece is a line, or a part of a long line, as the engine stores it. Only the last part ends with a newline.
type piece struct {
	stamp []byte // the time as the engine writes it; all pieces of a line have the time of the line's start
	at    int64  // the same time in nanoseconds since 1970
	text  []byte
}

func (e engineLog) open(ctx context.Context, options container.LogsOptions) (io.ReadCloser, error) {
	options.ShowStdout = true
	options.ShowStderr = true
	options.Timestamps = true
	return e.cli.ContainerLogs(ctx, e.id, options)
}

// openTimeout is how long openSoon waits for the engine. Some engines do not answer a request that follows a log until
// the container writes something.
const openTimeout = time.Second

// openSoon is like open but returns within openTimeout. Calling answer blocks until the engine responds. err is open's
// error if open failed within the timeout.
func (e engineLog) openSoon(
	ctx context.Context, options container.LogsOptions,
) (answer func() (io.ReadCloser, error), err error) {
	answer = sync.OnceValues(func() (io.ReadCloser, error) { return e.open(ctx, options) })
	soon := make(chan error, 1)
	go func() {
		_, err := answer()
		soon <- err
	}()
	select {
	case err := <-soon:
		return answer, err
	case <-time.After(openTimeout):
		return answer, nil
	}
}

// copy calls take for each piece, with the number of the stream that it comes from. The piece is valid until take
// returns.
func (e engineLog) copy(from io.Reader, take func(stream int, p piece) error) error {
	if !e.terminal {
		_, err := stdcopy.StdCopy(pieceWriter{0, take}, pieceWriter{1, take}, from)
		return err
	}
	pieces := bufio.NewScanner(from)
	pieces.Buffer(make([]byte, 0, maxPiece), maxPiece)
	pieces.Split(splitTerminal)
	for pieces.Scan() {
		if err := take(0, parsePiece(pieces.Bytes())); err != nil {
			return err
		}
	}
	return pieces.Err()
}

// pieceWriter receives the pieces of one stream. The engine sends each piece as a frame, and stdcopy writes each frame
// with one Write.
type pieceWriter struct {
	stream int
	take   func(int, piece) error
}

func (w pieceWriter) Write(frame []byte) (int, error) {
	return len(frame), w.take(w.stream, parsePiece(frame))
}

func parsePiece(raw []byte) piece {
	stamp, text, _ := bytes.Cut(raw, []byte(" "))
	at, err := time.Parse(time.RFC3339Nano, string(stamp))
	if err != nil {
		return piece{text: raw} // engines always send a time
	}
	return piece{stamp: stamp, at: at.UnixNano(), text: text}
}

// splitTerminal is a bufio.SplitFunc for the output of a terminal, which has no frames. Where a long line continues in
// another piece, the line's time is repeated in the middle of the text.
func splitTerminal(data []byte, atEOF bool) (int, []byte, error) {
	end := bytes.IndexByte(data, '\n') + 1
	if stamp := bytes.IndexByte(data, ' ') + 1; stamp > 0 && len(data) > stamp+enginePiece {
		rest := data[stamp+enginePiece:]
		if again := bytes.Index(rest, data[:stamp]); again >= 0 && (end == 0 || stamp+enginePiece+again < end) {
			end = stamp + enginePiece + again
		}
	}
	if end == 0 && (atEOF || len(data) == maxPiece) {
		end = len(data)
	}
	if end == 0 {
		return 0, nil, nil
	}
	return end, data[:end], nil
}

// logLines joins pieces into lines again and writes the lines that are wanted.
type logLines struct {
	to    io.Writer
	times bool                // write each line's time before it
	wants func(l lineID) bool // called once for each line, in order

	lines   [2]logLine // the current line of each stream
	unended lineID     // the last line written, if it has no newline yet; else zero
}

// lineID identifies a line.
type lineID struct {
	stream int
	at     int64 // ns since 1970
}

// logLine is a line that is being put together.
type logLine struct {
	lineID
	stamp   []byte
	text    []byte // the part not yet written
	decided bool   // wants was called for it
	wanted  bool   // the result of wants
}

// take adds a piece to its line. A piece with a different timestamp starts a new line, even if the previous line has no
// newline: its program may have exited, and some engines lose the newline of a long line.
func (l *logLines) take(stream int, p piece) error {
	line := &l.lines[stream]
	if line.at != p.at {
		if err := l.write(line); err != nil {
			return err
		}
		line.lineID = lineID{stream, p.at}
		line.stamp = append(line.stamp[:0], p.stamp...)
		line.decided = false
	}
	line.text = append(line.text, p.text...)
	ended := bytes.HasSuffix(p.text, []byte("\n"))
	if !ended && len(line.text) < maxLine {
		return nil
	}
	err := l.write(line)
	line.decided = line.decided && !ended
	return err
}

// end writes the last lines of both streams, even without a newline.
func (l *logLines) end() error { return errors.Join(l.write(&l.lines[0]), l.write(&l.lines[1])) }

// write writes the buffered text of a line. If the last line written has no newline yet and this is another one, it
// adds the newline first.
func (l *logLines) write(line *logLine) error {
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
	if l.unended != line.lineID {
		if l.unended != (lineID{}) {
			out = append(out, '\n')
		}
		if l.times {
			out = append(append(out, line.stamp...), ' ')
		}
	}
	out = append(out, line.text...)
	l.unended = line.lineID
	if out[len(out)-1] == '\n' {
		l.unended = lineID{}
	}
	_, err := l.to.Write(out)
	return err
}
