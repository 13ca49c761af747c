package restic

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// secretFile is a file in memory. It has a path for as long as this process keeps it open.
type secretFile struct {
	path string
	file *os.File
}

func newSecretFile(content string) (secretFile, error) {
	fd, err := unix.MemfdCreate("credential", unix.MFD_CLOEXEC)
	if err != nil {
		return secretFile{}, err
	}
	file := os.NewFile(uintptr(fd), "credential")
	pid, pidErr := os.Readlink("/proc/self") // ssh closes the descriptors that it inherits
	_, writeErr := file.WriteString(content)
	if err := cmp.Or(pidErr, writeErr, file.Chmod(0o600)); err != nil {
		_ = file.Close()
		return secretFile{}, err
	}
	return secretFile{fmt.Sprintf("/proc/%s/fd/%d", pid, fd), file}, nil
}

func (f secretFile) remove() { _ = f.file.Close() }

// startProcess starts cmd under another host name, if this process may do that. cmd is killed if this process dies.
func startProcess(cmd *exec.Cmd, hostname string) (wait func() error, _ error) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
	started, exited := make(chan error), make(chan error, 1)
	go func() {
		// Both the signal and the namespace are tied to the thread that starts cmd.
		runtime.LockOSThread()
		restore := setThreadHostname(hostname)
		err := cmd.Start()
		if restore() == nil { // otherwise the thread exits with this goroutine
			defer runtime.UnlockOSThread()
		}
		started <- err
		if err == nil {
			exited <- cmd.Wait()
		}
	}()
	return func() error { return <-exited }, <-started
}

// setThreadHostname gives the calling thread a host name of its own. It does nothing without CAP_SYS_ADMIN.
func setThreadHostname(name string) (restore func() error) {
	original, err := os.Open("/proc/thread-self/ns/uts")
	if err != nil {
		return func() error { return nil }
	}
	if unix.Unshare(unix.CLONE_NEWUTS) != nil {
		return original.Close
	}
	_ = unix.Sethostname([]byte(name))
	return func() error {
		defer original.Close()
		return unix.Setns(int(original.Fd()), unix.CLONE_NEWUTS)
	}
}

const (
	lowestNice       = 19
	ioprioWhoGroup   = 2       // IOPRIO_WHO_PGRP
	ioprioIdle       = 3 << 13 // IOPRIO_CLASS_IDLE
	cgroupRoot       = "/sys/fs/cgroup"
	backgroundCgroup = "mainstay-backups"
)

// lowerPriority gives the leader of a process group the lowest priority that the system allows.
func lowerPriority(pid int) {
	_ = unix.Setpriority(unix.PRIO_PGRP, pid, lowestNice)
	_, _, _ = unix.Syscall(unix.SYS_IOPRIO_SET, ioprioWhoGroup, uintptr(pid), ioprioIdle)
	joinBackgroundCgroup(cgroupRoot, pid)
}

// joinBackgroundCgroup moves a process into a cgroup with 10 % of the default weight. A nice value counts only within a
// cgroup, and containers have cgroups of their own. The weight is not lower, so that backups finish on a busy node.
func joinBackgroundCgroup(root string, pid int) {
	controllers, err := os.ReadFile(filepath.Join(root, "cgroup.subtree_control"))
	if err != nil { // cgroup v1
		joinCgroup(filepath.Join(root, "cpu"), pid, map[string]string{"cpu.shares": "102"})
		joinCgroup(filepath.Join(root, "blkio"), pid, map[string]string{"blkio.bfq.weight": "10"})
		return
	}
	if strings.TrimSpace(string(controllers)) != "" {
		joinCgroup(root, pid, map[string]string{"cpu.weight": "10", "io.weight": "10", "io.bfq.weight": "10"})
	}
}

// Cleanup removes the cgroup of backups from this host, unless another cluster's backup is running in it.
func Cleanup() {
	for _, hierarchy := range []string{"", "cpu", "blkio"} {
		_ = unix.Rmdir(filepath.Join(cgroupRoot, hierarchy, backgroundCgroup))
	}
}

// joinCgroup moves a process only if the cgroup supports one of the settings.
func joinCgroup(hierarchy string, pid int, settings map[string]string) {
	dir := filepath.Join(hierarchy, backgroundCgroup)
	_ = os.Mkdir(dir, 0o755)
	supported := false
	for name, value := range settings {
		supported = writeExisting(filepath.Join(dir, name), value) == nil || supported
	}
	if supported {
		_ = writeExisting(filepath.Join(dir, "cgroup.procs"), strconv.Itoa(pid))
	}
}

func writeExisting(path, value string) error {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = file.WriteString(value)
	return err
}

// bytesWritten returns how much a process has written, or 0.
func bytesWritten(pid int) (written int64) {
	counters, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	_, _ = fmt.Sscanf(string(counters), "rchar: %d\nwchar: %d", new(int64), &written)
	return written
}

// markStuck takes a lock on the cache's directory. It lasts until unmark is called, or this process exits.
func (c cache) markStuck() (unmark func()) {
	dir, err := os.Open(string(c))
	if err != nil {
		return func() {}
	}
	_ = unix.FcntlFlock(dir.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_RDLCK})
	return func() { _ = dir.Close() }
}

// isStuck reports whether the cache has a lock of markStuck.
func (c cache) isStuck() bool {
	dir, err := os.Open(string(c))
	if err != nil {
		return false
	}
	defer dir.Close()
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	return unix.FcntlFlock(dir.Fd(), unix.F_OFD_GETLK, &lock) == nil && lock.Type != unix.F_UNLCK
}
