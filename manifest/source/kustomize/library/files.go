package library

import (
	"io/fs"
	"path"
	"strings"

	"sigs.k8s.io/kustomize/kyaml/filesys"
)

// files is the file system of a build. Kustomize's own, in memory, refuses names with a space, an @ or an umlaut.
type files struct {
	filesys.FileSystem // empty; a build needs only the methods below

	texts map[string][]byte // by path without the leading slash
	dirs  map[string]bool   // by absolute path

	// The following are set for the build of a part.
	pieces   map[string][]byte   // by name, in any directory
	versions map[string][][]byte // the texts of a kustomization file, one for each time that kustomize reads it
}

func newFiles(texts map[string][]byte) files {
	f := files{FileSystem: filesys.MakeFsInMemory(), texts: texts, dirs: map[string]bool{"/": true}}
	for name := range texts {
		for dir := path.Dir("/" + name); !f.dirs[dir]; dir = path.Dir(dir) {
			f.dirs[dir] = true
		}
	}
	return f
}

func (f files) ReadFile(name string) ([]byte, error) {
	file := strings.TrimPrefix(path.Clean(name), "/")
	if versions := f.versions[file]; len(versions) > 0 {
		f.versions[file] = versions[1:]
		return versions[0], nil
	}
	text, ok := f.texts[file]
	if !ok {
		text, ok = f.pieces[path.Base(file)]
	}
	if !ok {
		return nil, &fs.PathError{Op: "read", Path: name, Err: fs.ErrNotExist}
	}
	return text, nil
}

// CleanedAbs returns a directory and "", or the directory and the name of a file.
func (f files) CleanedAbs(name string) (filesys.ConfirmedDir, string, error) {
	name = path.Join("/", name)
	if f.dirs[name] {
		return filesys.ConfirmedDir(name), "", nil
	}
	_, err := f.ReadFile(name)
	return filesys.ConfirmedDir(path.Dir(name)), path.Base(name), err
}
