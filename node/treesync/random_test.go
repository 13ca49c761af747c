package treesync

import (
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mainstay-cluster/mainstay/test/tier"
)

// mutator changes a tree at random, as a Pod might. Changes that do not apply fail, which is ignored.
type mutator struct {
	*rand.Rand
	bytes *rand.ChaCha8
	root  string
}

func newMutator(seed int, root string) mutator {
	bytes := rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)})
	return mutator{rand.New(bytes), bytes, root}
}

// pick returns a file for which accept is true, or a path that does not exist.
func (m mutator) pick(accept func(fs.FileMode) bool) string {
	var paths []string
	_ = filepath.WalkDir(m.root, func(path string, d fs.DirEntry, err error) error {
		if err == nil && accept(d.Type()) {
			paths = append(paths, path)
		}
		return nil
	})
	if len(paths) == 0 {
		return filepath.Join(m.root, "no", "file")
	}
	return paths[m.IntN(len(paths))]
}

func (m mutator) newPath() string {
	names := []string{"a", "b", "c", "d", "...", "-rf", "\xff\xfe", "new\nline", " ", `back\slash`}
	return filepath.Join(m.pick(fs.FileMode.IsDir), names[m.IntN(len(names))])
}

// size is often a multiple of a page.
func (m mutator) size() int64 {
	size := m.Int64N([]int64{100, 3 * minBlockSize, 2 * chunkSize}[m.IntN(3)])
	return size &^ []int64{0, 4095}[m.IntN(2)]
}

func (m mutator) write(path string) {
	data := make([]byte, m.size())
	if m.IntN(5) > 0 {
		_, _ = m.bytes.Read(data)
	}
	_ = writeAt(path, m.size(), data)
}

func (m mutator) mutate() {
	file, fresh := m.pick(fs.FileMode.IsRegular), m.newPath()
	existing := m.pick(func(fs.FileMode) bool { return true })
	plain := m.pick(func(mode fs.FileMode) bool { return mode.IsDir() || mode.IsRegular() })
	create := func() {
		if os.RemoveAll(fresh) == nil {
			m.write(fresh)
		}
	}
	times := []unix.Timespec{{}, {Sec: m.Int64N(1 << 31), Nsec: m.Int64N(1e9)}}
	changes := []func(){
		create,
		create,
		func() { m.write(file) },
		func() { m.write(file) },
		func() { _ = os.Truncate(file, m.size()) },
		func() { punch(file, m.size(), m.size()) },
		func() { _ = os.RemoveAll(fresh) },
		func() { _ = os.Mkdir(fresh, 0o755) },
		func() { _ = os.Symlink([]string{"a", "../b", "missing/\xff"}[m.IntN(3)], fresh) },
		func() { _ = unix.Mkfifo(fresh, 0o640) },
		func() { _ = unix.Mknod(fresh, unix.S_IFSOCK|0o600, 0) },
		func() { _ = os.Link(existing, fresh) },
		func() { _ = os.Link(file, fresh) },
		func() { _ = unix.Rename(existing, fresh) },
		func() { _ = unix.Renameat2(unix.AT_FDCWD, file, unix.AT_FDCWD, fresh, unix.RENAME_EXCHANGE) },
		func() { _ = unix.Chmod(plain, m.Uint32N(modeBits+1)|0o700) },
		func() { _ = os.Lchown(existing, m.IntN(3), m.IntN(3)) },
		func() { _ = unix.Setxattr(plain, fmt.Sprint("user.", m.IntN(2)), make([]byte, m.IntN(400)), 0) },
		func() { _ = unix.Removexattr(plain, "user.0") },
		func() { _ = unix.UtimesNanoAt(unix.AT_FDCWD, existing, times, unix.AT_SYMLINK_NOFOLLOW) },
	}
	changes[m.IntN(len(changes))]()
}

func punch(path string, offset, length int64) {
	if f, err := os.OpenFile(path, os.O_WRONLY, 0); err == nil {
		_ = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, offset, length)
		f.Close()
	}
}

// Only a cut may fail a pass, and a thorough pass over a quiet source always gives an equal tree.
func TestRandomTreesConverge(t *testing.T) {
	for seed := range tier.Size(6, 30) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			p := newPair(t)
			m := newMutator(seed, p.src)
			for range 12 {
				for range m.IntN(25) {
					m.mutate()
				}
				if m.IntN(5) == 0 {
					p.restart()
				}
				if m.IntN(3) == 0 {
					p.sync()
				} else {
					livePass(p, m)
				}
			}
			p.sync()
			if again := p.sync(); again.Sent != 0 || again.Changes != 0 || again.Unstable != 0 {
				t.Errorf("a pass over an unchanged tree gave %+v", again)
			}
		})
	}
}

func TestCopyGivesEqualTree(t *testing.T) {
	for seed := range tier.Size(3, 15) {
		p := newPair(t)
		m := newMutator(seed, p.src)
		for range 100 {
			m.mutate()
		}
		from, err := os.OpenRoot(p.src)
		check(t, err)
		to, err := os.OpenRoot(p.dst)
		check(t, err)
		check(t, Copy(from, to), from.Close(), to.Close())
		p.compare()
	}
}

// livePass performs a pass during which the source changes, and the connection may be cut.
func livePass(p *pair, m mutator) {
	wasCut := false
	p.onWrite = func(length int) int {
		m.mutate()
		if m.IntN(12) == 0 {
			wasCut = true
			return m.IntN(length)
		}
		return length
	}
	p.receiver.full = m.IntN(4) == 0
	if _, err := p.try(Pass{Thorough: m.IntN(2) == 0}); (err != nil) != wasCut {
		p.t.Fatalf("cut: %t, but the pass gave %v", wasCut, err)
	}
	p.onWrite = nil
}
