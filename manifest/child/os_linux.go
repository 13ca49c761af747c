package child

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Self is the path of this running binary. It stays valid even after an upgrade has replaced the binary's file.
const Self = "/proc/self/exe"

func (l Limits) apply() error {
	// The score only benefits other processes, and some containers forbid it, so errors are ignored. The CPU priority
	// stays as it is, because a commit waits for the child.
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0)
	mapped, err := addressSpace()
	if err != nil {
		return err
	}
	var start unix.Rusage // the process's startup does not count as work
	if err := unix.Getrusage(unix.RUSAGE_SELF, &start); err != nil {
		return err
	}
	cpu := l.Time + time.Duration(start.Utime.Nano()+start.Stime.Nano())
	// RLIMIT_DATA does not stop a single huge allocation, because Go reserves the addresses first. RLIMIT_AS does stop
	// it. RLIMIT_AS is set higher, since it also counts addresses that are never used.
	return errors.Join(
		lowerRlimit(unix.RLIMIT_DATA, l.Memory),
		lowerRlimit(unix.RLIMIT_AS, mapped+l.Memory+l.Memory/2),
		lowerRlimit(unix.RLIMIT_CPU, uint64(cpu.Round(time.Second)/time.Second)),
	)
}

// addressSpace returns how many bytes this process has mapped or reserved.
func addressSpace() (uint64, error) {
	text, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return 0, err
	}
	var pages uint64
	_, err = fmt.Sscan(string(text), &pages)
	return pages * uint64(os.Getpagesize()), err
}

// lowerRlimit sets a resource limit, unless a stricter one is already set.
func lowerRlimit(resource int, limit uint64) error {
	var old unix.Rlimit
	if err := unix.Getrlimit(resource, &old); err != nil {
		return err
	}
	limit = min(limit, old.Cur)
	return unix.Setrlimit(resource, &unix.Rlimit{Cur: limit, Max: limit})
}

func executable(program string) (string, error) { return program, nil }

func sysProcAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// Linux derives the ID of a CPU clock from that of its process or thread, and these flags.
const (
	clockScheduler = 2
	clockPerThread = 4
)

func processClock(pid int) func() time.Duration { return cpuClock(pid, clockScheduler) }

// threadClock returns the clock of the calling thread. Any thread may read it.
func threadClock() func() time.Duration {
	return cpuClock(unix.Gettid(), clockScheduler|clockPerThread)
}

func cpuClock(id, flags int) func() time.Duration {
	return func() time.Duration {
		var used unix.Timespec
		_ = unix.ClockGettime(int32(^id<<3|flags), &used) // it stays 0 if the process is gone
		return time.Duration(used.Nano())
	}
}
