package convert

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/gitsync/load/encrypted"
	"github.com/mainstay-cluster/mainstay/gitsync/load/filetree"
	"github.com/mainstay-cluster/mainstay/gitsync/load/limits"
	"github.com/mainstay-cluster/mainstay/gitsync/load/source"
	"github.com/mainstay-cluster/mainstay/gitsync/load/source/compose/project"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// The limits on the mounted files of a project. Servers keep them in memory, and each Pod lists its own.
const (
	maxMountedFiles = 1000
	maxMountedBytes = 8 << 20
)

// file is a file to mount.
type file struct {
	path         string // below the mounted folder; "" if the file itself is mounted
	display      string // relative to the project
	data         []byte // of a link: its target
	isExecutable bool
	isLink       bool
	isSecret     bool
}

// listFiles returns a file, or the files and links below a directory. ok is false if they are refused.
func (m *mounter) listFiles(
	ctx context.Context, key project.Key, root filetree.Entry,
) (files []filetree.Entry, ok bool) {
	for pending, seen := []filetree.Entry{root}, 0; len(pending) > 0; pending = pending[1:] {
		var err error
		switch e := pending[0]; {
		case len(files) > maxMountedFiles || seen > limits.Entries:
			m.refuseTooMuch(key)
			return nil, false
		case e.Mode == filetree.ModeFile || e.Mode == filetree.ModeSymlink:
			files = append(files, e)
		case e.Mode == filetree.ModeSubmodule:
			err = &source.PathError{Message: "is a submodule, and submodules are not followed: copy what you need"}
		case e.Mode == filetree.ModeIgnored:
			m.note(object.CodeSuspiciousValue, key, "Git ignores some files in %s, so the service does not get them",
				object.Printable(m.displayPath(root.Path)))
		case e.Mode == filetree.ModeDir:
			var entries []filetree.Entry
			entries, err = m.listDir(ctx, e)
			pending, seen = append(pending, entries...), seen+len(entries)
		}
		if m.failed(key, pending[0].Path, err) {
			return nil, false
		}
	}
	return files, true
}

// listDir returns the entries of a directory, unless one has a name that a node must not write.
func (m *mounter) listDir(ctx context.Context, dir filetree.Entry) (entries []filetree.Entry, _ error) {
	all, err := m.project.Repository.List(ctx, dir)
	for _, e := range all {
		name, _ := cutDir(e.Path, filetree.OrDot(dir.Path))
		if name == ".git" { // only on disk
			continue
		}
		if why := source.UnsafeName(name); why != "" && e.Mode != filetree.ModeIgnored {
			return nil, &source.PathError{Message: fmt.Sprintf("%q %s: rename it", object.Shorten(name), why)}
		}
		entries = append(entries, e)
	}
	return entries, err
}

func (m *mounter) refuseTooMuch(key project.Key) {
	m.refuse(object.CodeLimitExceeded, key, "a project can mount at most %d files of Git, with %d MiB in all: "+
		"mount less, or put the files into the image", maxMountedFiles, maxMountedBytes>>20)
}

// readFiles reads the entries that listFiles has returned for root. It returns nil if one is refused.
func (m *mounter) readFiles(
	ctx context.Context, key project.Key, root filetree.Entry, entries []filetree.Entry,
) (files []file) {
	declared := m.secretFiles()
	for _, e := range entries {
		f := file{display: m.displayPath(e.Path), isExecutable: e.Executable, isLink: e.Mode == filetree.ModeSymlink}
		if e != root {
			f.path, _ = cutDir(e.Path, filetree.OrDot(root.Path))
		}
		f.isSecret = slices.Contains(declared, e.Path)
		if m.failed(key, e.Path, m.readFile(ctx, key, e, &f)) {
			return nil
		}
		m.files, m.bytes = m.files+1, m.bytes+len(f.data)
		if m.files > maxMountedFiles || m.bytes > maxMountedBytes {
			m.refuseTooMuch(key)
			return nil
		}
		files = append(files, f)
	}
	return files
}

// readFile sets a file's data, and whether it is secret. A SOPS file is decrypted only if the project names it: a
// folder may hold the files of other projects.
func (m *mounter) readFile(ctx context.Context, key project.Key, e filetree.Entry, f *file) (err error) {
	isEncrypted := false
	if !f.isLink && (f.path == "" || f.isSecret) {
		f.data, isEncrypted, err = m.project.ReadFile(ctx, e.Path)
	} else if f.data, err = m.project.Repository.Read(ctx, e); err == nil && encrypted.IsEncrypted(f.data) {
		isEncrypted = true
		m.note(object.CodeSuspiciousValue, key, "the service gets %s still encrypted: to decrypt it, mount the file "+
			"by itself", object.Printable(f.display))
	}
	f.isSecret = f.isSecret || isEncrypted || secretFileName().MatchString(f.display) || hasCredentials(f.data)
	if target := string(f.data); err == nil && f.isLink && (path.IsAbs(target) || leaves(path.Dir(f.path), target)) {
		return &source.PathError{Message: "is a symbolic link that leaves the mounted folder: mount its target instead"}
	}
	return err
}

// leaves reports whether a relative path leads above the root that dir is in.
func leaves(dir, name string) bool { return strings.HasPrefix(path.Join(dir, name)+"/", "../") }

// secretFiles returns the paths of the files that the project uses for variables and secrets.
func (m *mounter) secretFiles() []string {
	paths := []string{path.Join(m.project.Dir, ".env")}
	for _, name := range m.project.Settings().EnvFile {
		paths = append(paths, path.Join(m.project.Dir, name))
	}
	for _, s := range m.project.AllServices() {
		for _, envFile := range s.EnvFiles {
			paths = append(paths, envFile.Path)
		}
	}
	for _, secret := range m.project.Secrets {
		paths = append(paths, secret.File)
	}
	return paths
}
