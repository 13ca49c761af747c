package localsource

import (
	"archive/tar"
	"context"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/tonistiigi/fsutil"

	"github.com/mainstay-cluster/mainstay/internal/contexttar"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// blobID is the Git hash of a file's content, or of a link's target.
type blobID [sha1.Size]byte

// entry is a file, a link or a directory.
type entry struct {
	name   string
	target string // of a link
	size   int64
	time   int64 // when this content first arrived, in nanoseconds
	blob   blobID
	mode   fs.FileMode
}

func (e entry) entryType() string {
	switch {
	case e.mode.IsDir():
		return contexttar.Directory
	case !e.mode.IsRegular():
		return contexttar.Link
	case e.mode&0o100 != 0:
		return contexttar.Executable
	}
	return contexttar.File
}

func compareEntries(a, b entry) int { return contexttar.Compare(a.name, b.name) }

func find(entries []entry, name string) (int, bool) {
	return slices.BinarySearchFunc(entries, entry{name: name}, compareEntries)
}

func digestOf(dockerfile entry, entries []entry) string {
	digest := contexttar.NewDigest(hex.EncodeToString(dockerfile.blob[:]))
	for i := range entries {
		digest.Add(entries[i].name, entries[i].entryType(), entries[i].blob[:])
	}
	return digest.String()
}

// spool holds the contents that were fetched for one build.
type spool struct {
	file    *os.File
	size    int64
	offsets map[blobID]int64
	buffer  []byte
}

func newSpool(file *os.File) *spool {
	return &spool{file: file, offsets: map[blobID]int64{}, buffer: make([]byte, 64<<10)}
}

func (s *spool) has(e entry) bool {
	_, ok := s.offsets[e.blob]
	return ok
}

func (s *spool) add(content io.Reader, size int64) (blobID, error) {
	sum := sha1.New()
	fmt.Fprintf(sum, "blob %d\x00", size)
	if _, err := io.CopyBuffer(io.MultiWriter(io.NewOffsetWriter(s.file, s.size), sum), content, s.buffer); err != nil {
		return blobID{}, err
	}
	id := blobID(sum.Sum(nil))
	s.offsets[id] = s.size
	s.size += size
	return id, nil
}

// archive is what a server has sent.
type archive struct {
	dockerfile entry
	entries    []entry
	isPartial  bool
	deleted    map[string]bool
}

func fetchArchive(ctx context.Context, config *runtime.BuildConfig, since string, contents *spool) (*archive, error) {
	r, w := io.Pipe()
	var writing sync.WaitGroup
	writing.Go(func() { w.CloseWithError(config.Context(ctx, since, w)) })
	defer writing.Wait()
	defer r.Close()
	a, files := &archive{deleted: map[string]bool{}}, tar.NewReader(r)
	var err error
	for now := time.Now(); err == nil; {
		err = a.readEntry(files, config, contents, now)
	}
	if errors.Is(err, io.EOF) {
		_, err = io.Copy(io.Discard, r) // the server may still fail
	}
	if err != nil {
		return nil, fmt.Errorf("read the build's context: %w", err)
	}
	slices.SortFunc(a.entries, compareEntries)
	return a, nil
}

func (a *archive) readEntry(files *tar.Reader, config *runtime.BuildConfig, contents *spool, now time.Time) error {
	header, err := files.Next()
	if err != nil {
		return err
	}
	e := entry{name: path.Clean(header.Name), mode: header.FileInfo().Mode(), size: header.Size, time: now.UnixNano()}
	switch header.Typeflag {
	case tar.TypeReg:
		e.blob, err = contents.add(files, e.size)
	case tar.TypeSymlink:
		e.target, e.size = header.Linkname, int64(len(header.Linkname))
		e.blob, err = contents.add(strings.NewReader(e.target), e.size)
	}
	if e.name == path.Clean(config.Dockerfile) {
		a.dockerfile = e
	}
	isAdded := e.name == config.Dockerfile && e.name == contexttar.AddedDockerfile
	isInContext := e.name != "." && !isAdded
	if config.Dir != "" {
		e.name, isInContext = strings.CutPrefix(e.name, config.Dir+"/")
	}
	switch {
	case header.PAXRecords[contexttar.Since] != "":
		a.isPartial = true
	case header.PAXRecords[contexttar.Deleted] != "":
		a.deleted[e.name] = true
	case isInContext:
		a.entries = append(a.entries, e)
	}
	return err
}

// applyTo returns all entries of the context. Those that have not changed keep their time, as in a working tree.
func (a *archive) applyTo(earlier []entry) []entry {
	all := a.entries
	for _, old := range earlier {
		switch i, isSent := find(a.entries, old.name); {
		case isSent && all[i].blob == old.blob && all[i].mode == old.mode:
			all[i].time = old.time
		case !isSent && a.isPartial && !a.deleted[old.name]:
			all = append(all, old)
		}
	}
	slices.SortFunc(all, compareEntries)
	return all
}

// NeedsArchive reports whether the context has a name that is not UTF-8, which BuildKit refuses in a local source.
func (c *Context) NeedsArchive() bool {
	return slices.ContainsFunc(c.entries, func(e entry) bool { return !utf8.ValidString(e.name + " " + e.target) })
}

// WriteArchive writes the result of Files as a tar archive.
func (c *Context) WriteArchive(w io.Writer) error {
	files := tar.NewWriter(w)
	// The engine recognizes an archive by its first 1024 bytes, which a long name would not fit into.
	for _, e := range slices.Concat([]entry{{name: ".", mode: fs.ModeDir | 0o755}}, c.entries) {
		header, err := tar.FileInfoHeader(&fsutil.StatInfo{Stat: e.stat()}, e.target)
		if err == nil {
			header.Name, header.ModTime = e.name, time.Now().Truncate(time.Second)
			err = files.WriteHeader(header)
		}
		if err == nil && e.mode.IsRegular() {
			_, err = io.Copy(files, c.content(e))
		}
		if err != nil {
			return err
		}
	}
	return files.Close()
}
