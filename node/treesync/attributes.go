package treesync

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	modeBits     = 0o7777
	maxXattrSize = 64 << 10 // the kernel's limit for the list of names and for each value
)

// attributes are the metadata of a file that is copied and verified.
type attributes struct {
	mode, uid, gid uint32
	mtime          unix.Timespec
	xattrs         []xattr // sorted by name
}

type xattr struct{ name, value string }

// difference names an attribute in which a and b differ, or returns "".
func (a attributes) difference(b attributes) string {
	switch {
	case a.uid != b.uid || a.gid != b.gid:
		return "owner"
	case a.mode != b.mode:
		return "mode"
	case a.mtime != b.mtime:
		return "modification time"
	case !slices.Equal(a.xattrs, b.xattrs):
		return "extended attributes"
	}
	return ""
}

// isCopied reports whether an extended attribute belongs to the data, and not to its host or file system.
func isCopied(name string) bool {
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
	ofData := []string{"user.", "trusted.", "security.", "system.posix_acl_"}
	ofHost := []string{"security.selinux", "security.SMACK64", "security.ima", "security.evm", "trusted.SGI_"}
	return slices.ContainsFunc(ofData, hasPrefix) && !slices.ContainsFunc(ofHost, hasPrefix)
}

// attributes returns the attributes as of the last refresh, with the current extended attributes.
func (h *handle) attributes() (attributes, error) {
	a := attributes{mode: h.stat.Mode & modeBits, uid: h.stat.Uid, gid: h.stat.Gid}
	a.mtime = h.stat.Mtim
	list, err := readSized(func(p []byte) (int, error) { return unix.Listxattr(h.path(), p) })
	if err != nil && !errors.Is(err, unix.ENOTSUP) {
		return a, err
	}
	for _, name := range slices.Sorted(strings.SplitSeq(list, "\x00")) {
		if !isCopied(name) {
			continue
		}
		value, err := readSized(func(p []byte) (int, error) { return unix.Getxattr(h.path(), name, p) })
		if err == nil {
			a.xattrs = append(a.xattrs, xattr{name, value})
		} else if !errors.Is(err, unix.ENODATA) {
			return a, fmt.Errorf("%q: %w", name, err)
		}
	}
	return a, nil
}

// readSized returns a value from a call that fails with ERANGE if its buffer is too small.
func readSized(read func([]byte) (int, error)) (string, error) {
	buffer := make([]byte, 256)
	length, err := read(buffer)
	if errors.Is(err, unix.ERANGE) {
		buffer = make([]byte, maxXattrSize)
		length, err = read(buffer)
	}
	if err != nil {
		return "", err
	}
	return string(buffer[:length]), nil
}

func (h *handle) currentAttributes() (attributes, error) {
	if err := h.refresh(); err != nil {
		return attributes{}, err
	}
	return h.attributes()
}

// setAttributes gives a file exactly these attributes. It fails if the file system does not keep one.
func (h *handle) setAttributes(want attributes, atime unix.Timespec) error {
	have, err := h.currentAttributes()
	if err != nil || have.difference(want) == "" {
		return err
	}
	if errs := h.changeAttributes(have, want, atime); len(errs) > 0 {
		return errs[0]
	}
	if have, err = h.currentAttributes(); err == nil && have.difference(want) != "" {
		return fmt.Errorf("the destination's file system does not keep the %s", have.difference(want))
	}
	return err
}

// changeAttributes tries to set each attribute, and returns the failures. The order matters: chown clears capabilities
// and the setuid bit, and an ACL changes the mode.
func (h *handle) changeAttributes(have, want attributes, atime unix.Timespec) (errs []error) {
	note := func(attribute string, err error) {
		if err != nil && !errors.Is(err, unix.ENODATA) {
			errs = append(errs, fmt.Errorf("%q: %w", attribute, err))
		}
	}
	if have.uid != want.uid || have.gid != want.gid {
		note("owner", unix.Fchownat(h.fd, "", int(want.uid), int(want.gid), unix.AT_EMPTY_PATH))
	}
	for _, x := range have.xattrs {
		note(x.name, unix.Removexattr(h.path(), x.name))
	}
	for _, x := range want.xattrs {
		note(x.name, unix.Setxattr(h.path(), x.name, []byte(x.value), 0))
	}
	if h.kind() != unix.S_IFLNK {
		note("mode", unix.Chmod(h.path(), want.mode))
	}
	note("times", unix.UtimesNano(h.path(), []unix.Timespec{atime, want.mtime}))
	return errs
}
