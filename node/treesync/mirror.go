package treesync

import (
	"context"
	"net"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// maxClockTick is longer than one tick of a file's times. Old ext4 file systems store whole seconds.
const maxClockTick = 2 * time.Second

// Mirror performs a pass from a directory of this host. It sets pass.Dial. It calls read when it has finished with the
// source, which is before the copy is verified and synced. After an error, it may not have called read.
//
// The pass misses no write, even if it is not thorough: it skips only files whose times are sure to show one.
func (r *Receiver) Mirror(ctx context.Context, source string, pass Pass, read func()) (Result, error) {
	var sending sync.WaitGroup
	defer sending.Wait()
	pass.exact = true
	pass.Dial = func(ctx context.Context) (net.Conn, error) {
		near, far := net.Pipe()
		sending.Go(func() {
			_ = Send(ctx, far, source) // the Receiver gets the error
			read()
		})
		return near, nil
	}
	return r.Receive(ctx, pass)
}

// armStamp tries to ensure that every write from now on changes a regular file's stamp, and reports whether it will.
//
// A write through mmap changes the times only if its page is clean, so armStamp writes the dirty pages to disk. That
// does not work on all file systems: tmpfs has no clean pages, and NFS caches the times.
func (h *handle) armStamp() bool {
	if time.Since(time.Unix(h.stat.Ctim.Unix())) < maxClockTick {
		return false
	}
	var fileSystem unix.Statfs_t
	if err := unix.Fstatfs(h.fd, &fileSystem); err != nil {
		return false
	}
	switch fileSystem.Type {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC:
	default:
		return false
	}
	file, err := h.open(unix.O_RDONLY)
	if err != nil {
		return false
	}
	defer file.Close()
	return unix.SyncFileRange(int(file.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT) == nil
}
