package logarchive

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/podlog"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// maxHeaderBytes bounds how much of a damaged file is read.
const maxHeaderBytes = 1 << 20

// temporaryPattern names the files that are not complete yet.
const temporaryPattern = "*.tmp"

// ErrNotKept means that the archive does not have a log.
var ErrNotKept = errors.New("the log is not kept")

// header is the first line of a file, as JSON. The logs follow it in order. Each of their lines has a stream, a
// timestamp and the text, separated by spaces.
type header struct {
	Pod  podlog.Pod `json:"pod"`
	Logs []section  `json:"logs"`

	size int64 // of the header's line, in bytes
}

// section describes one log in a file.
type section struct {
	Container string `json:"container"`
	Previous  bool   `json:"previous,omitempty"`
	Size      int64  `json:"size"` // bytes
}

// offsetOf returns where in the file log i starts.
func (h header) offsetOf(i int) int64 {
	offset := h.size
	for _, s := range h.Logs[:i] {
		offset += s.Size
	}
	return offset
}

func (h header) fileSize() int64 { return h.offsetOf(len(h.Logs)) }

// content is a log that is about to be written.
type content struct {
	section
	text io.Reader
}

// writeFile writes a temporary file that only its owner can read.
func writeFile(dir string, pod podlog.Pod, sections []content) (path string, h header, err error) {
	h.Pod = pod
	var texts []io.Reader
	for _, c := range sections {
		h.Logs, texts = append(h.Logs, c.section), append(texts, c.text)
	}
	line, err := json.Marshal(h)
	if err := errors.Join(err, os.MkdirAll(dir, 0o700)); err != nil {
		return "", h, err
	}
	line = append(line, '\n')
	h.size = int64(len(line))
	f, err := os.CreateTemp(dir, temporaryPattern)
	if err != nil {
		return "", h, err
	}
	_, err = io.Copy(f, io.MultiReader(bytes.NewReader(line), io.MultiReader(texts...)))
	if err := errors.Join(err, f.Close()); err != nil {
		_ = os.Remove(f.Name()) // if this fails too, Open deletes the partial file
		return "", h, err
	}
	return f.Name(), h, nil
}

// readHeader returns the header of a file, or an error if the file is not complete.
func readHeader(path string) (h header, err error) {
	f, err := os.Open(path)
	if err != nil {
		return h, err
	}
	defer f.Close()
	line, err := bufio.NewReader(io.LimitReader(f, maxHeaderBytes)).ReadBytes('\n')
	if err := errors.Join(err, json.Unmarshal(line, &h)); err != nil {
		return h, err
	}
	h.size = int64(len(line))
	info, err := f.Stat()
	isImpossible := func(s section) bool { return s.Size < 0 || s.Size > info.Size() }
	if err == nil && (info.Size() != h.fileSize() || slices.ContainsFunc(h.Logs, isImpossible)) {
		err = io.ErrUnexpectedEOF
	}
	return h, err
}

// Selection names one log of a Pod.
type Selection struct {
	UID       types.UID
	Container string
	Previous  bool
}

// Read returns a log, like runtime.LogReader.Logs. The error is ErrNotKept if the archive does not have it.
func (a *Archive) Read(s Selection, opts runtime.LogOptions) (io.ReadCloser, error) {
	if !a.Has(s.UID) {
		return nil, ErrNotKept
	}
	a.mu.Lock() // the file may be replaced
	h := a.files[s.UID]
	f, err := os.Open(a.path(s.UID))
	a.mu.Unlock()
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNotKept
	}
	if err != nil {
		return nil, err
	}
	isSelected := func(l section) bool { return l.Container == s.Container && l.Previous == s.Previous }
	i := slices.IndexFunc(h.Logs, isSelected)
	if i < 0 {
		return nil, errors.Join(ErrNotKept, f.Close())
	}
	open := func() *bufio.Reader { return bufio.NewReader(io.NewSectionReader(f, h.offsetOf(i), h.Logs[i].Size)) }
	r := &lineReader{Closer: f, lines: open(), opts: opts}
	if opts.Tail != nil {
		r.skip = countLines(open()) - *opts.Tail
	}
	return r, nil
}

// countLines stops at an error, which the next reader of the file will get too.
func countLines(log *bufio.Reader) (n int) {
	for {
		line, err := log.ReadBytes('\n')
		if len(line) > 0 {
			n++
		}
		if err != nil {
			return n
		}
	}
}

// lineReader reads the part of a saved log that opts ask for.
type lineReader struct {
	io.Closer
	lines   *bufio.Reader
	opts    runtime.LogOptions
	skip    int // lines before the tail
	pending bytes.Buffer
	err     error
}

func (r *lineReader) Read(p []byte) (int, error) {
	for r.pending.Len() < len(p) && r.err == nil {
		var line []byte
		line, r.err = r.lines.ReadBytes('\n')
		if r.skip > 0 {
			r.skip--
		} else {
			r.pending.Write(selectLine(line, r.opts))
		}
	}
	if r.pending.Len() == 0 {
		return 0, r.err
	}
	return r.pending.Read(p)
}

// selectLine returns a saved line as opts ask for it, or nil if they do not.
func selectLine(line []byte, opts runtime.LogOptions) []byte {
	stream, stamped, _ := bytes.Cut(line, []byte(" "))
	timestamp, text, _ := bytes.Cut(stamped, []byte(" "))
	at, _ := time.Parse(time.RFC3339Nano, string(timestamp)) // a line without a time counts as old
	switch {
	case opts.Stream != "" && string(opts.Stream) != string(stream), at.Before(opts.Since):
		return nil
	case opts.Timestamps:
		return stamped
	}
	return text
}
