package buildcontext

import (
	"archive/tar"
	"cmp"
	"context"
	"fmt"
	"io"
	"path"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/contexttar"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

// The names in an archive whose Dockerfile is not a file of its context.
const (
	addedDockerfile = contexttar.AddedDockerfile
	contextDir      = "context"
)

// chooseLayout puts the Dockerfile where no COPY gets it, unless it is one of the files anyway. A directory for the
// context is the last resort, because the engine of an older agent then copies the context once more.
func (s *Selection) chooseLayout(want wanted) {
	if f, ok := s.fileAt(s.DockerfilePath); ok {
		s.ArchiveDockerfile = f.name
		return
	}
	s.ArchiveDockerfile = addedDockerfile
	if _, wouldBeCopied := want.below(addedDockerfile); wouldBeCopied {
		s.ArchiveDir = contextDir
	}
}

// WriteArchive writes the files as a tar archive, one at a time. They get the time now, as in a fresh clone. With a
// fixed time, make and cargo would keep stale results in a cache mount, and web servers would repeat their ETags.
//
// since is the digest of a context that the reader has, or "". If that is still known, only the changes are written.
func (s *Selection) WriteArchive(ctx context.Context, w io.Writer, since string, now time.Time) error {
	earlier, isKnown := s.cache.sent.Get(since)
	s.cache.sent.Put(s.Digest, s.files, len(s.files)+1, limits.ContextEntries/2)
	a := archive{Writer: tar.NewWriter(w), tree: s.repository.Tree(), time: now.Truncate(time.Second)}
	if isKnown {
		if err := s.writeDeletions(a, since, earlier); err != nil {
			return fmt.Errorf("archive the deleted files: %w", err)
		}
	}
	// An older agent's engine recognizes an archive by its first 1024 bytes, which a long name would not fit into.
	for _, dir := range slices.Compact([]string{".", cmp.Or(s.ArchiveDir, ".")}) {
		if err := a.add(ctx, dir, filetree.Entry{Mode: filetree.ModeDir}, 0); err != nil {
			return fmt.Errorf("archive the context's directory: %w", err)
		}
	}
	for _, f := range s.files {
		isAlwaysRead := f.name == s.ArchiveDockerfile || f.name == ignoreFile
		if _, isSame := f.findIn(earlier); isSame && !isAlwaysRead {
			continue
		}
		e := s.entryOf(f)
		if err := a.add(ctx, path.Join(s.ArchiveDir, f.name), e, int64(f.blob.size)); err != nil {
			return fmt.Errorf("archive %s: %w", s.show(e.Path), err)
		}
	}
	if !s.Has(s.DockerfilePath) {
		if err := a.addText(addedDockerfile, s.dockerfile); err != nil {
			return fmt.Errorf("archive the Dockerfile: %w", err)
		}
	}
	return a.Close()
}

func (s *Selection) writeDeletions(a archive, since string, earlier []file) error {
	mark := func(name, key string) error {
		return a.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: name, PAXRecords: map[string]string{key: since}})
	}
	err := mark(".", contexttar.Since)
	for _, f := range earlier {
		if exists, _ := f.findIn(s.files); !exists && err == nil {
			err = mark(path.Join(s.ArchiveDir, f.name), contexttar.Deleted)
		}
	}
	return err
}

// archive is one that is being written.
type archive struct {
	*tar.Writer
	tree filetree.Tree
	time time.Time
}

const (
	plainMode      = 0o644
	executableMode = 0o755
	linkMode       = 0o777
)

func (a archive) add(ctx context.Context, name string, e filetree.Entry, size int64) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	h := &tar.Header{Name: name, Mode: plainMode, ModTime: a.time}
	switch e.Mode {
	case filetree.ModeDir:
		h.Typeflag, h.Mode = tar.TypeDir, executableMode
		h.Name += "/"
		return a.WriteHeader(h)
	case filetree.ModeSymlink:
		target, err := a.tree.Read(ctx, e, limits.LinkBytes)
		if err != nil {
			return err
		}
		h.Typeflag, h.Mode = tar.TypeSymlink, linkMode
		h.Linkname = string(target)
		return a.WriteHeader(h)
	}
	h.Typeflag, h.Size = tar.TypeReg, size
	if e.Executable {
		h.Mode = executableMode
	}
	if err := a.WriteHeader(h); err != nil {
		return err
	}
	return filetree.Copy(ctx, a, a.tree, e, limits.ContextBytes)
}

func (a archive) addText(name string, text []byte) error {
	h := &tar.Header{Name: name, Mode: plainMode, ModTime: a.time}
	h.Typeflag, h.Size = tar.TypeReg, int64(len(text))
	if err := a.WriteHeader(h); err != nil {
		return err
	}
	_, err := a.Write(text)
	return err
}
