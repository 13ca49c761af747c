package load

import (
	"context"
	"fmt"
)

// Tree is the part of a repository below --path. It comes from a commit (see Git), a directory (see Dir) or an upload
// (see Files). It must not change while it is being loaded.
type Tree interface {
	// Prefix returns the tree's own path in its repository, slash-separated, "" for the root. Problems name files with
	// it.
	Prefix() string
	// List returns the entries of a directory, sorted by name. The zero Entry stands for the root of the tree. If the
	// directory is larger than allowed, List returns a *TooLargeError.
	List(ctx context.Context, dir Entry) ([]Entry, error)
	// Read returns the content of a file, or the target of a symbolic link. If that is more than limit bytes, Read
	// returns a *TooLargeError before it reads or unpacks anything.
	Read(ctx context.Context, file Entry, limit int64) ([]byte, error)
	// Whole returns the repository that the tree is a part of, and the tree's path in it: a kustomization may use what
	// lies above --path.
	Whole() (repository Tree, below string)
}

// Entry is a file, a directory or a link in a Tree.
type Entry struct {
	Path string // from the tree's root, slash-separated
	Mode Mode
	ID   string // the same for the same content, such as a Git hash; "" if it is only known after reading
}

// Mode is the type of an Entry.
type Mode uint8

// The modes that matter to load; whether a file is executable does not.
const (
	ModeOther Mode = iota // something that Git does not store, such as a device or a socket
	ModeFile
	ModeDir
	ModeSymlink
	ModeSubmodule
)

// TooLargeError means that a file or a directory is larger than load reads.
type TooLargeError struct{ Size, Limit int64 }

func (e *TooLargeError) Error() string {
	return fmt.Sprintf("is %d bytes large; at most %d are read", e.Size, e.Limit)
}
