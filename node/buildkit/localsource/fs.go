package localsource

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"path"
	"strings"

	"github.com/tonistiigi/fsutil"
	"github.com/tonistiigi/fsutil/types"
)

// ignoreNothing takes precedence over the context's .dockerignore, which the server has already applied. BuildKit would
// skip an empty file.
const ignoreNothing = "# The context is complete.\n"

// Files returns the files of the context.
func (c *Context) Files() fsutil.FS { return listedFS{c.entries, c.content} }

// DockerfileDir returns a directory that has the Dockerfile under its default name.
func (c *Context) DockerfileDir() fsutil.FS {
	dockerfile := c.dockerfile
	dockerfile.name = "Dockerfile"
	ignore := entry{name: "Dockerfile.dockerignore", mode: 0o644, size: int64(len(ignoreNothing))}
	return listedFS{[]entry{dockerfile, ignore}, func(e entry) io.Reader {
		if e == ignore {
			return strings.NewReader(ignoreNothing)
		}
		return c.content(e)
	}}
}

func (e entry) stat() *types.Stat {
	return &types.Stat{Path: e.name, Mode: uint32(e.mode), Size: e.size, ModTime: e.time, Linkname: e.target}
}

// listedFS implements fsutil.FS.
type listedFS struct {
	entries []entry
	content func(entry) io.Reader
}

// Open leaves errors to the reader, because BuildKit would get an empty file otherwise.
func (l listedFS) Open(name string) (io.ReadCloser, error) {
	if i, ok := find(l.entries, name); ok {
		return io.NopCloser(l.content(l.entries[i])), nil
	}
	return io.NopCloser(failingReader{fs.ErrNotExist}), nil
}

// Walk is like fs.WalkDir, but omits the root, and visits nothing if target is missing.
func (l listedFS) Walk(ctx context.Context, target string, visit fs.WalkDirFunc) error {
	target = path.Join("/", target)[1:]
	for i, _ := find(l.entries, target); l.isWithin(i, target) && ctx.Err() == nil; i++ {
		e := l.entries[i]
		switch err := visit(e.name, &fsutil.DirEntryInfo{Stat: e.stat()}, nil); {
		case errors.Is(err, fs.SkipDir):
			i = l.lastSkipped(i)
		case errors.Is(err, fs.SkipAll):
			return nil
		case err != nil:
			return err
		}
	}
	return ctx.Err()
}

// isWithin reports whether there is an entry at an index, and it is dir or below it.
func (l listedFS) isWithin(i int, dir string) bool {
	return i < len(l.entries) && (dir == "" || strings.HasPrefix(l.entries[i].name+"/", dir+"/"))
}

// lastSkipped returns the index of the last entry that fs.SkipDir at an index skips.
func (l listedFS) lastSkipped(i int) int {
	dir := l.entries[i].name
	if !l.entries[i].mode.IsDir() {
		dir = path.Dir("/" + dir)[1:]
	}
	for l.isWithin(i+1, dir) {
		i++
	}
	return i
}
