package treesync

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"
)

const mebibyte = 1 << 20

func filled(length int) []byte { return bytes.Repeat([]byte{'x'}, length) }

func TestLaterPassesSendOnlyChangedBlocks(t *testing.T) {
	p := newPair(t)
	p.writeAt("table", 0, filled(mebibyte))
	p.sync()
	for i, between := range []func(){func() {}, p.restart} {
		between()
		p.writeAt("table", 3*minBlockSize, []byte{byte(i)})
		p.writeAt("table", 100*minBlockSize+5, []byte{byte(i)})
		if got := p.sync(); got.Sent != 2*minBlockSize || got.Total != mebibyte {
			t.Errorf("pass %d gave %+v, want two blocks of a mebibyte", i, got)
		}
	}
}

func TestPassResumesAfterCut(t *testing.T) {
	p := newPair(t)
	p.writeAt("table", 0, filled(4*mebibyte))
	left := 3 * mebibyte
	p.onWrite = func(length int) int {
		length = min(length, left)
		left -= length
		return length
	}
	if _, err := p.try(Pass{}); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Fatalf("a pass that was cut gave %v", err)
	}
	p.onWrite = nil
	p.restart()
	if got := p.sync(); got.Sent > mebibyte+chunkSize {
		t.Errorf("sent %d bytes, want only the rest", got.Sent)
	}
}

// Only the first write to a mapped page updates the file's times.
func TestThoroughPassFindsWriteThroughMmap(t *testing.T) {
	p := newPair(t)
	p.writeAt("mapped", 0, filled(4096))
	f, err := os.OpenFile(p.path("mapped"), os.O_RDWR, 0)
	check(t, err)
	defer f.Close()
	page, err := unix.Mmap(int(f.Fd()), 0, 4096, unix.PROT_WRITE, unix.MAP_SHARED)
	check(t, err)
	page[0] = 1
	p.sync()
	page[0] = 2
	check(t, unix.Munmap(page))
	p.sync()
}

func TestHolesCostNothing(t *testing.T) {
	p := newPair(t)
	const size = 1 << 40
	for _, offset := range []int64{0, 3 * 4096, size / 2} {
		p.writeAt("sparse", offset, filled(4096))
	}
	check(t, os.Truncate(p.path("sparse"), size))
	for _, want := range []int64{3 * 4096, 2 * 4096} {
		_, err := p.try(Pass{Thorough: true})
		var stat unix.Stat_t
		check(t, err, unix.Stat(filepath.Join(p.dst, "sparse"), &stat))
		if stat.Size != size || stat.Blocks*statBlockSize != want {
			t.Errorf("the copy has %d bytes, and uses %d, want %d", stat.Size, stat.Blocks*statBlockSize, want)
		}
		punch(p.path("sparse"), 3*4096, 4096)
	}
}

func TestVerificationFindsChangedDestination(t *testing.T) {
	for name, change := range map[string]func(path string) error{
		"content":   func(path string) error { return writeAt(path, 1, []byte("y")) },
		"mode":      func(path string) error { return os.Chmod(path, 0o600) },
		"attribute": func(path string) error { return unix.Setxattr(path, "user.a", nil, 0) },
		"deleted":   os.Remove,
		"added":     func(path string) error { return os.Mkdir(path+"2", 0o700) },
	} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t)
			p.writeAt("file", 0, filled(10))
			check(t, os.Chtimes(p.path("file"), time.Time{}, time.Unix(1e9, 0)))
			p.sync()
			check(t, change(filepath.Join(p.dst, "file")))
			if _, err := p.try(Pass{Thorough: true}); !errors.Is(err, errMismatch) {
				t.Fatalf("the pass gave %v", err)
			}
			p.sync()
		})
	}
}

func TestPassCountsFilesThatChangeWhileRead(t *testing.T) {
	p := newPair(t)
	p.writeAt("a", 0, filled(mebibyte))
	p.writeAt("b", 0, filled(1))
	p.onWrite = func(length int) int {
		_ = os.Remove(p.path("b"))
		return length
	}
	if got, err := p.try(Pass{}); err != nil || got.Unstable == 0 {
		t.Errorf("got %+v, %v", got, err)
	}
}

// The heartbeat keeps a pass alive while the source has nothing to send.
func TestHeartbeatReportsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.writeAt("a", 0, filled(mebibyte))
		check(t, os.Link(p.path("a"), p.path("b")))
		var reports [][2]int64
		progress := func(done, total int64) { reports = append(reports, [2]int64{done, total}) }
		_, err := p.receiveFrom(Pass{Progress: progress}, func(conn net.Conn) {
			defer conn.Close()
			s := &sender{out: newEncoder(conn)}
			_, _ = s.readRequest(newDecoder(conn))
			defer s.startHeartbeat(t.Context())()
			if root, err := openRoot(p.src); err == nil {
				_ = s.survey(t.Context(), root, nil, map[fileID]bool{})
				root.close()
			}
			time.Sleep(2*silenceTimeout + heartbeatInterval/2)
		})
		if !errors.Is(err, io.ErrUnexpectedEOF) || len(reports) != 30 || reports[0] != [2]int64{0, mebibyte} {
			t.Errorf("got %v after the reports %v", err, reports)
		}
	})
}

func TestSilentSourceIsNoticed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		_, err := newPair(t).receiveFrom(Pass{}, func(conn net.Conn) { _, _ = io.Copy(io.Discard, conn) })
		if !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(start) != silenceTimeout {
			t.Errorf("after %s: %v", time.Since(start), err)
		}
	})
}

func TestErrorOfSourceReachesDestination(t *testing.T) {
	p := newPair(t)
	p.src = p.path("missing")
	if _, err := p.try(Pass{}); err == nil || !strings.Contains(err.Error(), "on the source: open "+p.src) {
		t.Errorf("got %v", err)
	}
}

func TestSourceDoesNotFollowSwappedLinks(t *testing.T) {
	p, outside := newPair(t), t.TempDir()
	check(t, writeAt(filepath.Join(outside, "z"), 0, []byte("outside")), os.Mkdir(p.path("dir"), 0o755))
	p.writeAt("dir/a", 0, filled(mebibyte))
	p.writeAt("dir/z", 0, []byte("inside"))
	p.writeAt("file", 0, []byte("inside"))
	p.onWrite = func(length int) int { // first called while dir/a is read
		if os.Rename(p.path("dir"), p.path("moved")) == nil {
			_ = errors.Join(os.Symlink(outside, p.path("dir")), os.Remove(p.path("file")),
				os.Symlink(filepath.Join(outside, "z"), p.path("file")))
		}
		return length
	}
	_, err := p.try(Pass{})
	data, readErr := os.ReadFile(filepath.Join(p.dst, "dir/z"))
	_, linkErr := os.Readlink(filepath.Join(p.dst, "file"))
	if check(t, err, readErr, linkErr); string(data) != "inside" {
		t.Errorf("copied %q", data)
	}
}

// script returns a source that sends strings and numbers, whatever the request.
func script(values ...any) func(net.Conn) {
	return func(conn net.Conn) {
		defer conn.Close()
		_, _ = new(sender).readRequest(newDecoder(conn))
		out := newEncoder(conn)
		for _, value := range values {
			if s, ok := value.(string); ok {
				out.string(s)
			} else {
				out.int(int64(value.(int)))
			}
		}
		_ = out.Flush()
	}
}

func TestFaultySourceStaysInsideDestination(t *testing.T) {
	for name, values := range map[string][]any{
		"parent":               {opOpen, "..", opRemove, "outside"},
		"path":                 {opRemove, "../outside/file"},
		"path through a link":  {opRemove, "dir-link/file"},
		"close the root":       {opClose, opRemove, "outside"},
		"open a link":          {opOpen, "dir-link", opRemove, "file"},
		"write to a link":      {opOpen, "file-link", opWrite, 0, "data"},
		"resize a link":        {opOpen, "file-link", opResize, 0},
		"set through a link":   {opOpen, "file-link", opSet, 0o600, os.Getuid(), os.Getgid(), 1, 0, 0, 1, 0, 0, 0},
		"create over a link":   {opCreate, "file-link", unix.S_IFREG, 0, "", opOpen, "file-link", opResize, 0},
		"link through a link":  {opLink, "new", 2, "dir-link", "file", opOpen, "new", opResize, 0},
		"link to a link":       {opLink, "new", 1, "file-link", opOpen, "new", opResize, 0},
		"link to the parent":   {opLink, "new", 3, "..", "outside", "file", opOpen, "new", opResize, 0},
		"link to nothing":      {opLink, "new", 0},
		"delete a link":        {opRemove, "dir-link"},
		"write to a FIFO":      {opCreate, "fifo", unix.S_IFIFO, 0, "", opOpen, "fifo", opWrite, 0, "data"},
		"huge name":            {opRemove, 1 << 60},
		"huge write":           {opCreate, "f", unix.S_IFREG, 0, "", opOpen, "f", opWrite, 0, 1 << 60},
		"wrong checksum":       {opEnd, "sum", 0, 0},
		"an unknown operation": {99},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t)
			outside := filepath.Join(filepath.Dir(p.dst), "outside")
			check(t, os.Mkdir(outside, 0o755), writeAt(outside+"/file", 0, []byte("kept")))
			check(t, os.Symlink(outside, p.dst+"/dir-link"), os.Symlink(outside+"/file", p.dst+"/file-link"))
			before := listing(t, outside)
			if _, err := p.receiveFrom(Pass{}, script(values...)); err == nil {
				t.Error("the pass succeeded")
			}
			if diff := cmp.Diff(before, listing(t, outside)); diff != "" {
				t.Errorf("files outside have changed:\n%s", diff)
			}
			p.sync()
		})
	}
}

func TestSourceRejectsBadRequests(t *testing.T) {
	for name, write := range map[string]func(encoder){
		"version":    func(e encoder) { e.int(version + 1) },
		"block size": func(e encoder) { writeRequest(e, 0, &inode{}) },
		"name":       func(e encoder) { writeRequest(e, minBlockSize, &inode{entries: []entry{{"..", &inode{}}}}) },
		"block":      func(e encoder) { writeRequest(e, minBlockSize, &inode{blocks: []block{{offset: -1}}}) },
	} {
		var request bytes.Buffer
		e := newEncoder(&request)
		write(e)
		check(t, e.Flush())
		if _, err := new(sender).readRequest(newDecoder(&request)); err == nil || errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func writeRequest(e encoder, blockSize int64, tree *inode) {
	e.int(version)
	e.string(string(filled(keySize)))
	e.int(blockSize, 0)
	e.tree(tree, map[*inode]int64{})
}

// After a failed sync, files still look complete in the kernel's cache, and the next sync succeeds.
func TestP13FailedSyncSendsEverythingAgain(t *testing.T) {
	p := newPair(t)
	p.writeAt("large", 0, make([]byte, writebackSize))
	p.receiver.sync = func(*handle) error { return unix.EIO }
	if _, err := p.try(Pass{}); !errors.Is(err, unix.EIO) {
		t.Fatalf("error %v, want %v", err, unix.EIO)
	}
	p.restart()
	if sent := p.sync().Sent; sent != writebackSize {
		t.Errorf("the next pass sends %d bytes, want all %d", sent, writebackSize)
	}
}
