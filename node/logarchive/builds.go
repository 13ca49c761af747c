package logarchive

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"k8s.io/apimachinery/pkg/types"
)

const (
	// BuildsDir is the directory with the output of builds, below the agent's own.
	BuildsDir = "build-logs"
	// maxBuildBytes holds the output of eight steps that print as much as the engine passes on.
	maxBuildBytes = 16 << 20
	// The newest logs are kept, up to both of these limits.
	maxBuilds      = 200
	maxBuildsBytes = 64 << 20
)

const noteTruncated = "(the rest of the output is not kept: it is longer than 16 MiB)\n"

// Builds holds the output of each Build's newest attempt on this node. A nil Builds keeps nothing. Safe for concurrent
// use.
type Builds struct {
	dir string
	log *slog.Logger

	mu      sync.Mutex
	writers map[types.UID]*buildWriter // of the logs that are still growing; guarded by mu
}

// OpenBuilds returns the output of builds in the agent's directory.
func OpenBuilds(agentDir string, log *slog.Logger) *Builds {
	return &Builds{dir: filepath.Join(agentDir, BuildsDir), log: log, writers: map[types.UID]*buildWriter{}}
}

func (b *Builds) path(uid types.UID) string {
	return filepath.Join(b.dir, url.PathEscape(string(uid))+".log")
}

// Create replaces the log of a Build. If it cannot, it logs why, and the writer discards everything.
func (b *Builds) Create(uid types.UID) io.WriteCloser {
	w := &buildWriter{builds: b, uid: uid, changed: make(chan struct{})}
	if b == nil {
		return w
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	_ = os.Remove(b.path(uid)) // its readers keep the old file; OpenFile reports what is wrong
	b.prune()
	err := os.MkdirAll(b.dir, 0o700)
	if err == nil {
		w.file, err = os.OpenFile(b.path(uid), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	}
	if err != nil {
		b.log.Warn("cannot keep the output of a build", "err", err)
		return w
	}
	b.writers[uid] = w
	return w
}

// prune makes room for one more log.
func (b *Builds) prune() {
	entries, _ := os.ReadDir(b.dir) // it may not exist yet
	var files []fs.FileInfo
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil {
			files = append(files, info)
		}
	}
	slices.SortFunc(files, func(x, y fs.FileInfo) int { return y.ModTime().Compare(x.ModTime()) })
	total := int64(maxBuildBytes)
	for i, file := range files {
		total += file.Size()
		if total <= maxBuildsBytes && i+1 < maxBuilds {
			continue
		}
		if err := os.Remove(filepath.Join(b.dir, file.Name())); err != nil {
			b.log.Warn("cannot delete the output of a build", "err", err)
		}
	}
}

// buildWriter writes the log of a running build.
type buildWriter struct {
	builds *Builds
	uid    types.UID
	file   *os.File // nil if nothing is kept
	size   int

	changed chan struct{} // closed and replaced after each write, and nil after Close; guarded by the mu of builds
}

func (w *buildWriter) Write(p []byte) (int, error) {
	if w.file == nil || w.size > maxBuildBytes {
		return len(p), nil
	}
	text := p
	w.size += len(p)
	if w.size > maxBuildBytes {
		text = []byte(noteTruncated)
	}
	_, err := w.file.Write(text)
	w.notify(make(chan struct{}))
	return len(p), err
}

func (w *buildWriter) notify(next chan struct{}) {
	w.builds.mu.Lock()
	defer w.builds.mu.Unlock()
	close(w.changed)
	w.changed = next
	if next == nil && w.builds.writers[w.uid] == w {
		delete(w.builds.writers, w.uid)
	}
}

func (w *buildWriter) Close() error {
	if w.file == nil {
		return nil
	}
	w.notify(nil)
	return w.file.Close()
}

// Read returns the output of a Build so far. The error is ErrNotKept if there is none.
func (b *Builds) Read(uid types.UID) (io.ReadCloser, error) {
	file, _, err := b.open(uid)
	return file, err
}

// Follow is like Read, but the output ends only with the attempt, or with ctx.
func (b *Builds) Follow(ctx context.Context, uid types.UID) (io.ReadCloser, error) {
	file, writer, err := b.open(uid)
	if writer == nil {
		return file, err
	}
	return &buildFollower{ReadCloser: file, writer: writer, done: ctx.Done()}, nil
}

// open returns a log, and its writer if it is still growing.
func (b *Builds) open(uid types.UID) (io.ReadCloser, *buildWriter, error) {
	if b == nil {
		return nil, nil, ErrNotKept
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	file, err := os.Open(b.path(uid))
	if errors.Is(err, fs.ErrNotExist) {
		err = ErrNotKept
	}
	if err != nil {
		return nil, nil, err
	}
	return file, b.writers[uid], nil
}

// buildFollower reads a log that is growing.
type buildFollower struct {
	io.ReadCloser
	writer *buildWriter
	done   <-chan struct{}
}

func (f *buildFollower) Read(p []byte) (int, error) {
	for {
		f.writer.builds.mu.Lock()
		changed := f.writer.changed
		f.writer.builds.mu.Unlock()
		n, err := f.ReadCloser.Read(p)
		if !errors.Is(err, io.EOF) || changed == nil {
			return n, err
		}
		select {
		case <-changed:
		case <-f.done:
			return 0, io.EOF
		}
	}
}
