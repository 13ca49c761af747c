package treesync

import (
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// Copy copies a tree that does not change into an empty directory of the same host. Unlike a pass, it skips the
// attributes that the destination cannot store, as on a share that maps root to nobody.
func Copy(from, to *os.Root) error {
	return withRoots(from, to, func(src, dst *handle) error {
		return copier{root: dst, links: map[fileID]*place{}}.fill(src, dst)
	})
}

// CopyAttributes is like Copy, but copies only the attributes of the directory itself.
func CopyAttributes(from, to *os.Root) error { return withRoots(from, to, copyAttributes) }

func withRoots(from, to *os.Root, use func(src, dst *handle) error) error {
	var handles []*handle
	for _, root := range []*os.Root{from, to} {
		dir, err := root.Open(".")
		if err != nil {
			return err
		}
		h, err := openHandle(int(dir.Fd()), ".", 0)
		if dir.Close(); err != nil {
			return err
		}
		defer h.close()
		handles = append(handles, h)
	}
	return use(handles[0], handles[1])
}

type copier struct {
	root  *handle           // of the destination
	links map[fileID]*place // the first name of each file with several
}

// fill copies the content and attributes of src to the empty file dst.
func (c copier) fill(src, dst *handle) (err error) {
	switch src.kind() {
	case unix.S_IFDIR:
		err = c.copyEntries(src, dst)
	case unix.S_IFREG:
		err = src.place.wrap("copy", copyData(src, dst))
	}
	if err != nil {
		return err
	}
	return copyAttributes(src, dst)
}

func (c copier) copyEntries(from, to *handle) error {
	names, err := from.names()
	for i := 0; i < len(names) && err == nil; i++ {
		err = c.copyEntry(from, to, names[i])
	}
	return err
}

func (c copier) copyEntry(from, to *handle, name string) error {
	src, err := from.child(name)
	if err != nil {
		return err
	}
	defer src.close()
	switch first := c.links[src.id()]; {
	case src.kind() == unix.S_IFSOCK:
		return nil
	case first != nil:
		return to.link(name, c.root, first.names())
	case src.hasLinks():
		c.links[src.id()] = src.place
	}
	n, err := src.describe()
	if err != nil {
		return err
	}
	if err := to.create(name, n.shape); err != nil {
		return err
	}
	dst, err := to.child(name)
	if err != nil {
		return err
	}
	defer dst.close()
	if dst.kind() != src.kind() { // a container may have the destination mounted
		return dst.place.wrap("create", unix.EEXIST)
	}
	return c.fill(src, dst)
}

// copyData copies the parts of a regular file that hold data. Filling its holes could overflow the volume.
func copyData(src, dst *handle) (err error) {
	in, err := src.open(unix.O_RDONLY)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := dst.open(unix.O_WRONLY)
	if err != nil {
		return err
	}
	for end := int64(0); end < src.stat.Size && err == nil; {
		end, err = copyExtent(in, out, end, src.stat.Size)
	}
	return errors.Join(err, out.Truncate(src.stat.Size), out.Close())
}

// copyExtent copies the next run of data between offset and size, and returns where it ends.
func copyExtent(in, out *os.File, offset, size int64) (end int64, err error) {
	start, end, err := nextExtent(in, offset, size)
	if err != nil || start >= end {
		return size, err
	}
	for _, f := range []*os.File{in, out} {
		if _, err := f.Seek(start, io.SeekStart); err != nil {
			return 0, err
		}
	}
	_, err = io.CopyN(out, in, end-start)
	return end, err
}

func copyAttributes(src, dst *handle) error {
	want, err := src.attributes()
	if err != nil {
		return src.place.wrap("read the attributes of", err)
	}
	have := attributes{uid: dst.stat.Uid, gid: dst.stat.Gid} // inherited ACLs stay
	for _, err := range dst.changeAttributes(have, want, src.stat.Atim) {
		if !errors.Is(err, unix.EPERM) && !errors.Is(err, unix.ENOTSUP) {
			return dst.place.wrap("set the attributes of", err)
		}
	}
	return nil
}
