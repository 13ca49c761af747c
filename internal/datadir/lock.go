// Package datadir guards a data directory: only one Mainstay process uses it, and no other user can change it. For
// servers it also records which server the directory belongs to, and whether its cluster is initialized.
package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const lockFile = "lock"

// Lock creates dir if it is missing, and keeps other Mainstay processes from using dir until release is called.
// It refuses the directory of a recovery drill.
func Lock(dir string) (release func(), err error) {
	release, err = LockAny(dir)
	if err != nil {
		return nil, err
	}
	if err := refuseDrill(dir); err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// LockAny is like Lock, but accepts the directory of a recovery drill.
func LockAny(dir string) (release func(), err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create the data directory: %w", err)
	}
	if err := checkOwner(dir); err != nil {
		return nil, err
	}
	path := filepath.Join(dir, lockFile)
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock the data directory: %w", err)
	}
	if err := flock(f); err != nil {
		holder, _ := os.ReadFile(path)
		f.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, fmt.Errorf("the data directory %s is in use by process %s: stop that process, "+
				"or use a different --data-dir", dir, strings.TrimSpace(string(holder)))
		}
		return nil, fmt.Errorf("lock the data directory: %w", err)
	}
	// Write first and truncate afterwards. That works on a full disk, because the file already has room for a PID.
	if n, err := f.WriteAt(fmt.Appendln(nil, os.Getpid()), 0); err == nil {
		_ = f.Truncate(int64(n)) // drops the rest of a longer PID
	}
	return func() {
		// Closing is not enough while a child that was just forked still shares the file.
		_ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN)
		f.Close()
	}, nil
}

// staleLockTimeout bounds how long a killed process's lock may linger. A child that the process had just forked keeps
// the files open until the child calls exec.
const staleLockTimeout = 2 * time.Second

// flock locks f. If the lock's holder is dead, flock waits until the lock is free.
func flock(f *os.File) error {
	for deadline := time.Now().Add(staleLockTimeout); ; time.Sleep(10 * time.Millisecond) {
		err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if !errors.Is(err, syscall.EWOULDBLOCK) || isHolderAlive(f.Name()) || time.Now().After(deadline) {
			return err
		}
	}
}

// isHolderAlive reports whether the process named in the lock file is alive. An unreadable PID counts as alive: the
// holder is still writing it.
func isHolderAlive(path string) bool {
	holder, err := os.ReadFile(path)
	if err != nil {
		return true
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(holder)))
	return err != nil || !errors.Is(syscall.Kill(pid, 0), syscall.ESRCH)
}

// checkOwner rejects a directory that another user may have changed: whoever controls the data directory controls the
// cluster.
func checkOwner(dir string) error {
	info, err := os.Stat(dir)
	if err != nil {
		return fmt.Errorf("inspect the data directory: %w", err)
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); ok && int(stat.Uid) != os.Geteuid() {
		return fmt.Errorf("the data directory %s belongs to user %d, but Mainstay runs as user %d: "+
			"run it as that user, or chown the directory", dir, stat.Uid, os.Geteuid())
	}
	if mode := info.Mode().Perm(); mode&0o022 != 0 {
		return fmt.Errorf("the data directory %s has mode %04o, so other users can write to it: "+
			"check that nobody has modified it, then run chmod 700 %s", dir, mode, dir)
	}
	return nil
}
