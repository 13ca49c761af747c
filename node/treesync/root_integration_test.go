//go:build integration

package treesync

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

const (
	// acl is user::rwx, user:1000:r-x, group::r-x, mask::r-x, other::---.
	acl = "\x02\x00\x00\x00" + "\x01\x00\x07\x00\xff\xff\xff\xff" + "\x02\x00\x05\x00\xe8\x03\x00\x00" +
		"\x04\x00\x05\x00\xff\xff\xff\xff" + "\x10\x00\x05\x00\xff\xff\xff\xff" + "\x20\x00\x00\x00\xff\xff\xff\xff"
	// capability is cap_net_bind_service=ep.
	capability = "\x01\x00\x00\x02" + "\x00\x04\x00\x00\x00\x00\x00\x00" + "\x00\x00\x00\x00\x00\x00\x00\x00"
)

func TestPassKeepsPrivilegedAttributes(t *testing.T) {
	p := newPair(t)
	set := func(name, key, value string) error { return unix.Lsetxattr(p.path(name), key, []byte(value), 0) }
	p.writeAt("program", 0, filled(10))
	check(t,
		os.Chown(p.src, 70, 71), unix.Chmod(p.src, 0o2750),
		os.Chown(p.path("program"), 1000, 1001), set("program", "system.posix_acl_access", acl),
		unix.Chmod(p.path("program"), 0o6750), set("program", "security.capability", capability),
		unix.Mknod(p.path("char"), unix.S_IFCHR|0o600, int(unix.Mkdev(240, 300))),
		unix.Mknod(p.path("block"), unix.S_IFBLK, int(unix.Mkdev(240, 1))),
		set("char", "system.posix_acl_access", acl),
		os.Symlink("program", p.path("link")), os.Lchown(p.path("link"), 5, 6), set("link", "trusted.a", "b"),
		set(".", "system.posix_acl_default", acl),
	)
	p.sync()
	// A write clears a capability, and a new file inherits the default ACL.
	p.writeAt("program", 0, []byte("y"))
	p.writeAt("plain", 0, nil)
	check(t, set("program", "security.capability", capability))
	check(t, unix.Removexattr(p.path("plain"), "system.posix_acl_access"))
	p.sync()
}

func newSmallPair(t *testing.T) *pair {
	p := newPair(t)
	check(t, unix.Mount("tmpfs", p.dst, "tmpfs", 0, "size=3m"))
	t.Cleanup(func() { check(t, unix.Unmount(p.dst, 0)) }) // fails if a file is still open
	return p
}

func TestFullDestination(t *testing.T) {
	p := newSmallPair(t)
	p.writeAt("big", 0, filled(4*mebibyte))
	if _, err := p.try(Pass{}); !errors.Is(err, ErrFull) {
		t.Fatalf("got %v", err)
	}
	check(t, unix.Mount("", p.dst, "", unix.MS_REMOUNT, "size=5m"))
	if got := p.sync(); got.Sent > mebibyte+chunkSize {
		t.Errorf("sent %d bytes, want only the rest", got.Sent)
	}
}

func TestDataThatMovesFitsAgain(t *testing.T) {
	p := newSmallPair(t)
	check(t, os.Mkdir(p.path("z"), 0o755))
	p.writeAt("z/big", 0, filled(2*mebibyte))
	p.sync()
	check(t, os.Rename(p.path("z/big"), p.path("a")))
	if _, err := p.try(Pass{}); !errors.Is(err, ErrFull) {
		t.Fatalf("got %v", err)
	}
	p.sync()
}
