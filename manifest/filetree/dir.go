package filetree

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

// dirTree reads a directory on disk.
type dirTree struct {
	root   string
	prefix string
}

// Dir returns a directory on disk as a Tree, for lint. Paths in problems start with prefix, which is usually the
// directory as the user wrote it.
func Dir(root, prefix string) (Tree, error) {
	info, err := os.Stat(root)
	if err != nil {
		return nil, fmt.Errorf("read manifests: %w", err)
	}
	if !info.IsDir() {
		const text = "read manifests: %s is a file, and may refer to objects in other files: " +
			"specify the directory that the cluster reads"
		return nil, fmt.Errorf(text, root)
	}
	return &dirTree{root: root, prefix: filepath.ToSlash(prefix)}, nil
}

func (t *dirTree) Prefix() string { return t.prefix }

func (t *dirTree) Whole() (Tree, string) { return t, "" }

func (t *dirTree) List(_ context.Context, dir Entry) ([]Entry, error) {
	d, err := os.Open(filepath.Join(t.root, filepath.FromSlash(dir.Path)))
	if err != nil {
		return nil, err
	}
	defer d.Close()
	names, err := d.ReadDir(limits.Entries + 1)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if len(names) > limits.Entries {
		return nil, &TooLargeError{Size: int64(len(names)), Limit: limits.Entries}
	}
	entries := make([]Entry, len(names))
	for i, e := range names {
		entries[i] = Entry{Path: path.Join(dir.Path, e.Name()), Mode: modeOnDisk(e.Type())}
		if info, err := e.Info(); err == nil && e.Type().IsRegular() { // a file that is gone fails when it is read
			entries[i].Executable = info.Mode()&0o100 != 0
		}
	}
	slices.SortFunc(entries, Entry.Compare)
	return entries, nil
}

func modeOnDisk(m fs.FileMode) Mode {
	switch {
	case m.IsRegular():
		return ModeFile
	case m.IsDir():
		return ModeDir
	case m&fs.ModeSymlink != 0:
		return ModeSymlink
	}
	return ModeOther
}

func (t *dirTree) Read(_ context.Context, file Entry, limit int64) ([]byte, error) {
	name := filepath.Join(t.root, filepath.FromSlash(file.Path))
	if file.Mode == ModeSymlink {
		target, err := os.Readlink(name)
		return []byte(filepath.ToSlash(target)), err
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if info.Size() > limit {
		return nil, &TooLargeError{Size: info.Size(), Limit: limit}
	}
	data, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > limit {
		return nil, &TooLargeError{Size: int64(len(data)), Limit: limit}
	}
	return data, nil
}
