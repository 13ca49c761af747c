package buildcontext

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/internal/contexttar"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/cache"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

// Cache remembers the files of earlier commits, so that a commit costs only what it changes. The zero value is ready to
// use. It is safe for concurrent use.
type Cache struct {
	blobs cache.Map[cacheKey, blob] // none is an LFS pointer
	sent  cache.Map[string, []file] // the contexts of recent archives, by digest
}

// cacheKey is the beginning of the SHA-256 of an Entry.ID.
type cacheKey [16]byte

// blob is a filetree.Blob in a third of the memory.
type blob struct {
	hash plumbing.Hash
	size int32 // at most limits.ContextBytes
}

// addFile adds a file or a link, and counts it in the totals.
func (w *walker) addFile(ctx context.Context, name string, e filetree.Entry) error {
	e.Path = path.Join(w.dir, name)
	sum := sha256.Sum256([]byte(e.ID))
	key := cacheKey(sum[:])
	b, isKnown := w.cache.blobs.Get(key)
	if !isKnown {
		found, err := w.stat(ctx, e)
		if err != nil {
			return err
		}
		b = blob{plumbing.NewHash(found.ID), int32(found.Size)}
	}
	if !isKnown && e.ID != "" {
		w.cache.blobs.Put(key, b, 1, limits.ContextEntries)
	}
	w.Files, w.Bytes = w.Files+1, w.Bytes+int64(b.size)
	if w.Bytes > limits.ContextBytes {
		return w.tooLarge(e)
	}
	isInGit := e.ID == b.hash.String()
	w.files = append(w.files, file{name: name, blob: b, mode: e.Mode, executable: e.Executable, isInGit: isInGit})
	return nil
}

func (s *Selection) tooLarge(e filetree.Entry) error {
	const format = "with %s, the files of the build have more than %d MiB: exclude some in %s"
	return errorf(object.CodeLimitExceeded, contextField, format, s.show(e.Path), limits.ContextBytes>>20, ignoreFile)
}

func (s *Selection) stat(ctx context.Context, e filetree.Entry) (filetree.Blob, error) {
	if ctx.Err() != nil {
		return filetree.Blob{}, context.Cause(ctx)
	}
	tree := s.repository.Tree()
	blob, err := filetree.Stat(ctx, tree, e, limits.ContextBytes)
	if tooLarge, ok := errors.AsType[*filetree.TooLargeError](err); ok && tooLarge.Size <= limits.ContextBytes {
		const format = "%s is in another repository, whose files may have at most %d MiB each: exclude it in %s"
		return blob, errorf(object.CodeLimitExceeded, contextField, format,
			s.show(e.Path), tooLarge.Limit>>20, ignoreFile)
	} else if ok {
		return blob, s.tooLarge(e)
	}
	var text []byte
	if err == nil && e.Mode == filetree.ModeFile && filetree.MayBeLFSPointer(blob.Size) {
		text, err = tree.Read(ctx, e, limits.FileBytes)
	}
	switch {
	case err != nil:
		return blob, fmt.Errorf("read %s: %w", s.show(e.Path), err)
	case filetree.IsLFSPointer(text):
		const format = "%s is a Git LFS pointer: store the file in Git itself, or exclude it in %s"
		return blob, errorf(object.CodeInvalidFile, contextField, format, s.show(e.Path), ignoreFile)
	case e.Mode == filetree.ModeSymlink && blob.Size > limits.LinkBytes:
		return blob, errorf(object.CodeInvalidFile, contextField, "%s is an invalid symbolic link", s.show(e.Path))
	}
	return blob, nil
}

func (f file) entryType() string {
	switch {
	case f.mode == filetree.ModeDir:
		return contexttar.Directory
	case f.mode == filetree.ModeSymlink:
		return contexttar.Link
	case f.executable:
		return contexttar.Executable
	}
	return contexttar.File
}

// findIn reports whether some files have one with f's name, and whether a build could tell it from f.
func (f file) findIn(files []file) (exists, isSame bool) {
	i, exists := slices.BinarySearchFunc(files, f, func(a, b file) int { return contexttar.Compare(a.name, b.name) })
	return exists, exists && files[i].blob == f.blob && files[i].entryType() == f.entryType()
}

// digest does not depend on where the context and the Dockerfile are, so moving them builds nothing (P4).
func (s *Selection) digest() string {
	digest := contexttar.NewDigest(filetree.BlobID(s.dockerfile))
	for i := range s.files {
		f := &s.files[i]
		digest.Add(f.name, f.entryType(), f.blob.hash[:])
	}
	return digest.String()
}

// Hash returns the hash of all inputs of a build. It uses the digests in spec.Resolved. A change to this function would
// rebuild and restart everything, so a new input must add nothing while it has its default.
func Hash(spec *object.ImageBuildSpec) string {
	hash := sha256.New()
	add := func(name, value string) {
		if value != "" {
			fmt.Fprintf(hash, "%s %d %s\n", name, len(value), value)
		}
	}
	add("context", spec.Resolved.Context.Digest)
	add("target", spec.Target)
	add("network", spec.Network)
	for _, name := range slices.Sorted(maps.Keys(spec.Args)) {
		add("arg", name+"="+spec.Args[name])
	}
	for _, name := range slices.Sorted(maps.Keys(spec.Labels)) {
		add("label", name)
		add("value", spec.Labels[name])
	}
	add("secrets", spec.Resolved.SecretsDigest)
	if spec.NoCache {
		add("noCache", "true")
	}
	if spec.Pull {
		add("pull", "true")
	}
	return hex.EncodeToString(hash.Sum(nil))[:object.BuildHashLength]
}

// ChangedFiles returns the sorted paths in the repository of the files that differ between two versions of a build.
func ChangedFiles(before, after *Selection) []string {
	changed := slices.Concat(after.filesNotIn(before), before.filesNotIn(after))
	if after.DockerfilePath != "" && !slices.Equal(before.dockerfile, after.dockerfile) {
		changed = append(changed, after.DockerfilePath)
	}
	slices.Sort(changed)
	return slices.Compact(changed)
}

// filesNotIn returns the paths of the files that another selection lacks, or has with other content.
func (s *Selection) filesNotIn(other *Selection) (paths []string) {
	for _, f := range s.files {
		if _, isSame := f.findIn(other.files); !isSame && f.mode != filetree.ModeDir {
			paths = append(paths, s.entryOf(f).Path)
		}
	}
	return paths
}

// Has reports whether a build reads the file at a path in the repository.
func (s *Selection) Has(name string) bool {
	_, ok := s.fileAt(name)
	return ok
}

// fileAt returns the file at a path in the repository.
func (s *Selection) fileAt(name string) (file, bool) {
	name, isBelow := strings.CutPrefix(name, s.dir+"/")
	i := slices.IndexFunc(s.files, func(f file) bool { return f.name == name })
	if i < 0 || !isBelow && s.dir != "" {
		return file{}, false
	}
	return s.files[i], true
}
