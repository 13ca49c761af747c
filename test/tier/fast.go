package tier

import (
	"os"
	"runtime/debug"

	"golang.org/x/sys/unix"
)

// PreferSpeed lets the tests of a package use memory to save time. Call it in TestMain. $GOGC and $TMPDIR override it.
func PreferSpeed() {
	// Servers tune the garbage collector for a small footprint unless $GOGC is set.
	if os.Getenv("GOGC") == "" {
		os.Setenv("GOGC", "300")
		debug.SetGCPercent(300)
	}
	// Only the quick tier avoids the disk. Some tests write scripts, which must be able to run.
	const memoryDir, minFreeBytes = "/dev/shm", 4 << 30
	var fs unix.Statfs_t
	if integration || os.Getenv("TMPDIR") != "" || unix.Statfs(memoryDir, &fs) != nil {
		return
	}
	if fs.Flags&unix.ST_NOEXEC == 0 && fs.Bavail*uint64(fs.Bsize) >= minFreeBytes {
		os.Setenv("TMPDIR", memoryDir)
	}
}
