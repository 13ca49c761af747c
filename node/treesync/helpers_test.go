package treesync

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"
)

func check(t testing.TB, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

// pair is a source, a destination and its Receiver.
type pair struct {
	t        testing.TB
	src, dst string
	receiver *Receiver
	// onWrite is called before the source writes to the connection, and returns how many bytes get through. It may be
	// nil.
	onWrite func(length int) int
}

func newPair(t testing.TB) *pair {
	p := &pair{t: t, src: t.TempDir(), dst: t.TempDir()}
	p.restart()
	return p
}

func (p *pair) restart() {
	var err error
	p.receiver, err = NewReceiver(1 << 30)
	check(p.t, err)
}

type hookedConn struct {
	net.Conn
	onWrite func(int) int
}

func (c hookedConn) Write(p []byte) (int, error) {
	allowed := c.onWrite(len(p))
	n, err := c.Conn.Write(p[:allowed])
	if allowed < len(p) {
		c.Close()
		return n, net.ErrClosed
	}
	return n, err
}

// receiveFrom performs a pass whose other side is peer.
func (p *pair) receiveFrom(pass Pass, peer func(net.Conn)) (Result, error) {
	var source sync.WaitGroup
	defer source.Wait()
	pass.Dir = p.dst
	pass.Dial = func(context.Context) (net.Conn, error) {
		near, far := net.Pipe()
		source.Go(func() { peer(far) })
		return near, nil
	}
	return p.receiver.Receive(p.t.Context(), pass)
}

func (p *pair) try(pass Pass) (Result, error) {
	return p.receiveFrom(pass, func(conn net.Conn) {
		if p.onWrite != nil {
			conn = hookedConn{conn, p.onWrite}
		}
		_ = Send(p.t.Context(), conn, p.src) // the Receiver gets the error
	})
}

// sync performs a thorough pass, and compares the trees.
func (p *pair) sync() Result {
	p.t.Helper()
	result, err := p.try(Pass{Thorough: true})
	check(p.t, err)
	p.compare()
	return result
}

func (p *pair) compare() {
	p.t.Helper()
	if diff := cmp.Diff(listing(p.t, p.src), listing(p.t, p.dst)); diff != "" {
		p.t.Fatalf("the trees differ (-source +destination):\n%s", diff)
	}
}

func (p *pair) path(name string) string { return filepath.Join(p.src, name) }

func (p *pair) writeAt(name string, offset int64, data []byte) {
	p.t.Helper()
	check(p.t, writeAt(p.path(name), offset, data))
}

func writeAt(path string, offset int64, data []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.WriteAt(data, offset)
	return err
}

// listing describes each file below root, except for sockets. It shares no code with the package.
func listing(t testing.TB, root string) (lines []string) {
	t.Helper()
	firstNames := map[uint64]string{}
	check(t, filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
		if err != nil || info.Mode().Type() == fs.ModeSocket {
			return err
		}
		name, stat := strings.TrimPrefix(path, root), info.Sys().(*syscall.Stat_t)
		if firstNames[stat.Ino] == "" {
			firstNames[stat.Ino] = name
		}
		target, _ := os.Readlink(path)
		line := fmt.Sprintf("%q is %q: %o %d:%d %v %d %q %q", name, firstNames[stat.Ino],
			stat.Mode, stat.Uid, stat.Gid, stat.Mtim, stat.Rdev, target, xattrsOf(path))
		if info.Mode().IsRegular() {
			var data []byte
			data, err = os.ReadFile(path)
			line += fmt.Sprintf(" %d %.8x", len(data), sha256.Sum256(data))
		}
		lines = append(lines, line)
		return err
	}))
	return lines
}

func xattrsOf(path string) (all []string) {
	buffer := make([]byte, 4096)
	length, _ := unix.Llistxattr(path, buffer)
	for name := range strings.SplitSeq(string(buffer[:max(length, 0)]), "\x00") {
		if length, err := unix.Lgetxattr(path, name, buffer); err == nil && name != "security.selinux" {
			all = append(all, name+"="+string(buffer[:length]))
		}
	}
	slices.Sort(all)
	return all
}
