package filetree

import (
	"context"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
)

// memoryTree is a Tree of files in memory.
type memoryTree struct {
	files  map[string][]byte // file contents, keyed by path from the repository's root
	subdir string            // the tree's own path in the repository
	prefix string
	modes  Modes
}

// Modes lists the uploaded files that are not plain ones, by their paths from the repository's root.
type Modes struct {
	Executables []string `json:"executables,omitempty"`
	Links       []string `json:"links,omitempty"` // their content is their target
}

// ModesOf returns the Modes of entries.
func ModesOf(entries []Entry) (m Modes) {
	for _, e := range entries {
		if e.Mode == ModeSymlink {
			m.Links = append(m.Links, e.Path)
		} else if e.Executable {
			m.Executables = append(m.Executables, e.Path)
		}
	}
	return m
}

// WithModes is like FilesBelow, for files that may be executable or links.
func WithModes(files map[string][]byte, modes Modes, subdir, prefix string) Tree {
	modes.Executables = slices.Sorted(slices.Values(modes.Executables))
	modes.Links = slices.Sorted(slices.Values(modes.Links))
	return &memoryTree{files: files, subdir: subdir, prefix: prefix, modes: modes}
}

// Files returns a Tree of uploaded files, given by their paths from the tree's root.
func Files(files map[string][]byte, prefix string) Tree {
	return &memoryTree{files: files, prefix: prefix}
}

// FilesBelow is like Files for a part of an uploaded repository. Kustomizations may use the other files.
func FilesBelow(files map[string][]byte, subdir, prefix string) Tree {
	return &memoryTree{files: files, subdir: subdir, prefix: prefix}
}

func (t *memoryTree) Prefix() string { return t.prefix }

func (t *memoryTree) Whole() (Tree, string) {
	return &memoryTree{files: t.files, modes: t.modes}, t.subdir
}

func (t *memoryTree) List(_ context.Context, dir Entry) ([]Entry, error) {
	found := make(map[string]Entry)
	for name := range t.files {
		rest, inside := name, true
		if dirPath := path.Join(t.subdir, dir.Path); dirPath != "" {
			rest, inside = strings.CutPrefix(name, dirPath+"/")
		}
		if !inside {
			continue
		}
		first, _, isDir := strings.Cut(rest, "/")
		e := Entry{Path: path.Join(dir.Path, first), Mode: ModeFile}
		if isDir {
			e.Mode = ModeDir
		} else if _, isLink := slices.BinarySearch(t.modes.Links, name); isLink {
			e.Mode = ModeSymlink
		} else {
			_, e.Executable = slices.BinarySearch(t.modes.Executables, name)
		}
		found[e.Path] = e
	}
	return slices.SortedFunc(maps.Values(found), Entry.Compare), nil
}

func (t *memoryTree) Read(_ context.Context, file Entry, limit int64) ([]byte, error) {
	data, ok := t.files[path.Join(t.subdir, file.Path)]
	switch {
	case !ok:
		return nil, fs.ErrNotExist
	case int64(len(data)) > limit:
		return nil, &TooLargeError{Size: int64(len(data)), Limit: limit}
	}
	return data, nil
}
