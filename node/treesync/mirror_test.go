package treesync

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

func TestMirrorMissesNoWriteThroughMmap(t *testing.T) {
	for name, age := range map[string]time.Duration{"new file": -time.Hour, "old file": time.Hour} {
		t.Run(name, func(t *testing.T) {
			now := time.Now()
			p := newPair(t)
			p.writeAt("db", 0, make([]byte, minBlockSize))
			file, err := os.OpenFile(p.path("db"), os.O_RDWR, 0)
			check(t, err)
			defer file.Close()
			mapped, err := unix.Mmap(int(file.Fd()), 0, minBlockSize, unix.PROT_WRITE|unix.PROT_READ, unix.MAP_SHARED)
			check(t, err)
			defer func() { check(t, unix.Munmap(mapped)) }()
			for range 3 {
				mapped[0]++
				awaitClockTick(t, p.path("db"))
				synctest.Test(t, func(t *testing.T) {
					time.Sleep(time.Until(now.Add(age)))
					_, err := p.receiver.Mirror(t.Context(), p.src, Pass{Dir: p.dst}, func() {})
					check(t, err)
				})
				p.compare()
			}
		})
	}
}

// awaitClockTick waits until a change to a file would give it another time.
func awaitClockTick(t *testing.T, path string) {
	var file, other unix.Stat_t
	check(t, unix.Stat(path, &file))
	for dir := t.TempDir(); other.Ctim.Nano() <= file.Ctim.Nano(); time.Sleep(time.Millisecond) {
		check(t, os.Chmod(dir, 0o700), unix.Stat(dir, &other))
	}
}

func TestStampOfTheCurrentClockTickIsNotTrusted(t *testing.T) {
	p := newPair(t)
	p.writeAt("db", 0, []byte("row"))
	file, err := openHandle(unix.AT_FDCWD, p.path("db"), 0)
	check(t, err)
	defer file.close()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Unix(file.stat.Ctim.Unix())) + time.Second)
		if file.armStamp() {
			t.Error("the next write may get the same time")
		}
	})
}
