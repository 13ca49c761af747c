package filetree

import (
	"context"
	"io"
)

// Blob describes the content of a file, or the target of a link.
type Blob struct {
	ID   string // see BlobID
	Size int64
}

// Stater is a Tree that can describe a file without reading it.
type Stater interface {
	Stat(ctx context.Context, file Entry, limit int64) (Blob, error)
}

// Copier is a Tree that can copy a file without holding it in memory.
type Copier interface {
	Copy(ctx context.Context, w io.Writer, file Entry, limit int64) error
}

// Stat describes a file. The result is the same in every kind of Tree. It may be a *TooLargeError, as for Read.
func Stat(ctx context.Context, tree Tree, file Entry, limit int64) (Blob, error) {
	if stater, ok := tree.(Stater); ok {
		return stater.Stat(ctx, file, limit)
	}
	return BlobOf(tree.Read(ctx, file, limit))
}

// BlobOf describes the result of Tree.Read.
func BlobOf(data []byte, err error) (Blob, error) {
	if err != nil {
		return Blob{}, err
	}
	return Blob{ID: BlobID(data), Size: int64(len(data))}, nil
}

// Copy writes what Tree.Read would return.
func Copy(ctx context.Context, w io.Writer, tree Tree, file Entry, limit int64) error {
	if copier, ok := tree.(Copier); ok {
		return copier.Copy(ctx, w, file, limit)
	}
	data, err := tree.Read(ctx, file, limit)
	if err != nil {
		return err
	}
	_, err = w.Write(data)
	return err
}
