// Package filetree gives read access to the files of a Git commit, a directory or an upload. It never follows links,
// and checks sizes before it reads. Start at Tree.
package filetree

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
)

// Tree is the part of a repository below --path. It comes from a commit (see Git), a directory (see Dir) or an upload
// (see Files). It must not change while it is being loaded.
type Tree interface {
	// Prefix returns the tree's own path in its repository, slash-separated, "" for the root. Paths in problems start
	// with it.
	Prefix() string
	// List returns the entries of a directory, sorted by name. The zero Entry stands for the root of the tree. If the
	// directory is larger than allowed, List returns a *TooLargeError.
	List(ctx context.Context, dir Entry) ([]Entry, error)
	// Read returns the content of a file, or the target of a symbolic link. If the content is larger than limit bytes,
	// Read returns a *TooLargeError without reading or unpacking anything.
	Read(ctx context.Context, file Entry, limit int64) ([]byte, error)
	// Whole returns the repository that the tree is a part of, and the tree's path in that repository. It is needed
	// because a kustomization may use files outside --path.
	Whole() (repository Tree, subdir string)
}

// Entry is a file, a directory or a link in a Tree.
type Entry struct {
	Path string // the slash-separated path, relative to the tree's root
	Mode Mode
	ID   string // a content id, such as a Git hash; "" if the id is known only after reading
	// Executable is the only permission of a file that Git stores. ID does not cover it.
	Executable bool
	// Submodule is the commit of a directory that is a submodule. Only a tree that follows submodules sets it; in other
	// trees the Mode is ModeSubmodule, and the commit is in ID.
	Submodule string
	// Target is the entry's own path in the repository, if Path goes through a symbolic link. No Tree sets or reads it:
	// see source.Repository.Follow.
	Target string
}

// Real returns the entry at its own path, without symbolic links.
func (e Entry) Real() Entry {
	if e.Target == "." {
		return Entry{Mode: ModeDir}
	}
	e.Path, e.Target = cmp.Or(e.Target, e.Path), ""
	return e
}

// Compare orders entries by path.
func (e Entry) Compare(other Entry) int { return strings.Compare(e.Path, other.Path) }

// Mode is the type of an Entry.
type Mode uint8

// The modes that package load distinguishes.
const (
	ModeOther Mode = iota // something that Git does not store, such as a device or a socket
	ModeFile
	ModeDir
	ModeSymlink
	ModeSubmodule
	ModeIgnored // a worktree file that Git ignores; it counts as missing
)

// TooLargeError means that a file or a directory exceeds the size limit.
type TooLargeError struct{ Size, Limit int64 }

func (e *TooLargeError) Error() string {
	return fmt.Sprintf("is %d bytes; at most %d are read", e.Size, e.Limit)
}

// OrDot returns "." for the root, whose path is "".
func OrDot(name string) string { return cmp.Or(name, ".") }

// Parent is like path.Dir, but the root is "".
func Parent(name string) string { return name[:max(0, strings.LastIndexByte(name, '/'))] }

// ContentID computes a content id for files whose Entry has none.
func ContentID(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

// LFSHeader is the first line of the pointer that Git stores in place of a file that Git LFS tracks.
const LFSHeader = "version https://git-lfs.github.com/spec/v1\n"

// IsLFSPointer reports whether the content of a file is a Git LFS pointer.
func IsLFSPointer(data []byte) bool {
	return MayBeLFSPointer(int64(len(data))) && bytes.HasPrefix(data, []byte(LFSHeader))
}

// MayBeLFSPointer reports whether a file of a size can be a Git LFS pointer.
func MayBeLFSPointer(size int64) bool {
	const maxPointerBytes = 1024 // by the specification
	return size >= int64(len(LFSHeader)) && size < maxPointerBytes
}
