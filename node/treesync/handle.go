package treesync

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// handle refers to one file of any type, whatever happens to its name. Getting one follows no symbolic link, and
// opens no device or FIFO.
type handle struct {
	fd    int // O_PATH
	stat  unix.Stat_t
	place *place
}

// place is a path below the root, which is nil.
type place struct {
	parent *place
	name   string
	depth  int
}

func (p *place) child(name string) *place {
	if p == nil {
		return &place{name: name, depth: 1}
	}
	return &place{p, name, p.depth + 1}
}

func (p *place) names() (names []string) {
	for ; p != nil; p = p.parent {
		names = append(names, p.name)
	}
	slices.Reverse(names)
	return names
}

// wrap adds what was being done, and the path, to an error. It returns nil for nil.
func (p *place) wrap(action string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s %.300q: %w", action, "/"+strings.Join(p.names(), "/"), err)
}

func openRoot(dir string) (*handle, error) {
	h, err := openHandle(unix.AT_FDCWD, dir, unix.O_DIRECTORY)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", dir, err)
	}
	return h, nil
}

// child returns an entry of a directory. name must be a single name, other than "..".
func (h *handle) child(name string) (*handle, error) {
	at := h.place.child(name)
	if at.depth > maxDepth {
		return nil, at.wrap("open", errTooDeep)
	}
	child, err := openHandle(h.fd, name, unix.O_NOFOLLOW)
	if err != nil {
		return nil, at.wrap("open", err)
	}
	child.place = at
	return child, nil
}

func openHandle(dir int, name string, flags int) (*handle, error) {
	fd, err := unix.Openat(dir, name, flags|unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	h := &handle{fd: fd}
	if err := h.refresh(); err != nil {
		h.close()
		return nil, err
	}
	return h, nil
}

func (h *handle) close()         { _ = unix.Close(h.fd) }
func (h *handle) refresh() error { return unix.Fstat(h.fd, &h.stat) }
func (h *handle) kind() uint32   { return h.stat.Mode & unix.S_IFMT }
func (h *handle) id() fileID     { return fileID{h.stat.Dev, h.stat.Ino} }

// hasLinks reports whether the file has other names.
func (h *handle) hasLinks() bool { return h.kind() != unix.S_IFDIR && h.stat.Nlink > 1 }

// path leads to the file itself, even if that is a symbolic link.
func (h *handle) path() string { return "/proc/self/fd/" + strconv.Itoa(h.fd) }

// open opens a regular file or a directory. If it may, it leaves the access time alone.
func (h *handle) open(flags int) (*os.File, error) {
	if h.kind() != unix.S_IFREG && h.kind() != unix.S_IFDIR {
		return nil, h.place.wrap("open", unix.EINVAL)
	}
	fd, err := unix.Open(h.path(), flags|unix.O_CLOEXEC|unix.O_NOATIME, 0)
	if errors.Is(err, unix.EPERM) {
		fd, err = unix.Open(h.path(), flags|unix.O_CLOEXEC, 0)
	}
	if err != nil {
		return nil, h.place.wrap("open", err)
	}
	return os.NewFile(uintptr(fd), "file"), nil
}

// names returns the sorted names in a directory. One that has been deleted has none.
func (h *handle) names() ([]string, error) {
	dir, err := h.open(unix.O_RDONLY | unix.O_DIRECTORY)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	names, err := dir.Readdirnames(0)
	if err != nil && !errors.Is(err, unix.ENOENT) {
		return nil, h.place.wrap("list", err)
	}
	slices.Sort(names)
	return slices.Compact(names), nil // a directory that changes may list a name twice
}

// describe returns the file without its entries and blocks.
func (h *handle) describe() (n *inode, err error) {
	n = &inode{shape: shape{kind: h.kind()}}
	switch n.kind {
	case unix.S_IFREG:
		n.size = h.stat.Size
	case unix.S_IFCHR, unix.S_IFBLK:
		n.device = h.stat.Rdev
	case unix.S_IFLNK:
		target := make([]byte, unix.PathMax)
		length, err := unix.Readlinkat(h.fd, "", target)
		if err != nil {
			return nil, h.place.wrap("read the link", err)
		}
		n.target = string(target[:length])
	}
	n.attributes, err = h.attributes()
	return n, h.place.wrap("read the attributes of", err)
}

// create adds an empty file to a directory. Only its owner has access until its attributes are set.
func (h *handle) create(name string, s shape) error {
	err := errProtocol
	switch s.kind {
	case unix.S_IFDIR:
		err = unix.Mkdirat(h.fd, name, 0o700)
	case unix.S_IFLNK:
		err = unix.Symlinkat(s.target, h.fd, name)
	case unix.S_IFREG, unix.S_IFIFO, unix.S_IFCHR, unix.S_IFBLK:
		err = unix.Mknodat(h.fd, name, s.kind|0o600, int(s.device))
	}
	return h.place.child(name).wrap("create", err)
}

// remove deletes an entry of a directory, and all below it.
func (h *handle) remove(name string) error {
	err := unix.Unlinkat(h.fd, name, 0)
	if errors.Is(err, unix.EISDIR) {
		err = os.RemoveAll(h.path() + "/" + name)
	}
	return h.place.child(name).wrap("delete", err)
}

// link adds a hard link to a directory. path leads from the directory from to the existing file.
func (h *handle) link(name string, from *handle, path []string) error {
	if len(path) == 1 {
		return h.place.child(name).wrap("link", unix.Linkat(from.fd, path[0], h.fd, name, 0))
	}
	next, err := from.child(path[0])
	if err != nil {
		return err
	}
	defer next.close()
	return h.link(name, next, path[1:])
}
