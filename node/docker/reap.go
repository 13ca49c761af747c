package docker

import (
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// A killed process stays a zombie until its parent reaps it. The parent of orphans is the container's first process,
// which often reaps nothing, so killing a shell together with its children leaves a zombie each time. Killing the
// children first is no better: the shell would run its failure path, perhaps restarting a healthy program. So the
// parent is stopped with ptrace while its children die. It is then allowed only to reap them, and is killed afterwards.

// reapTimeout bounds the wait for one process: a parent reaps its children within microseconds.
const reapTimeout = 250 * time.Millisecond

// endFamily kills processes and has their parents reap them.
func endFamily(found map[int]process) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		// Only the thread that traces a process can detach from it. This thread stays locked, so it ends with the
		// goroutine, and the kernel detaches it from every process.
		runtime.LockOSThread()
		f := processFamily{found: found, handles: map[int]*os.Process{}}
		defer f.release()
		f.open()
		for pid, p := range found {
			if _, child := found[p.parent]; !child {
				f.end(pid)
			}
		}
	}()
	<-done
}

// processFamily is a set of processes that are killed together.
type processFamily struct {
	found   map[int]process
	handles map[int]*os.Process // each refers to its process even if the pid is reused
}

// open opens a handle for each process that is still the one that was found.
func (f *processFamily) open() {
	for pid, p := range f.found {
		handle, err := os.FindProcess(pid)
		if err != nil {
			continue
		}
		if now, ok := readProcess(pid); ok && now.start == p.start {
			f.handles[pid] = handle
		} else {
			_ = handle.Release()
		}
	}
}

func (f *processFamily) release() {
	for _, handle := range f.handles {
		_ = handle.Release()
	}
}

// end kills a process and its children.
func (f *processFamily) end(pid int) {
	var children []int
	for child, p := range f.found {
		if p.parent == pid {
			children = append(children, child)
		}
	}
	handle := f.handles[pid]
	held := handle != nil && len(children) > 0 && hold(pid)
	if handle != nil && !held {
		_ = handle.Kill() // an error means that it has already ended
	}
	for _, child := range children {
		f.end(child)
	}
	if held {
		reap(pid, children)
		_ = handle.Kill()
		for status, ok := await(pid); ok && status.Stopped(); status, ok = await(pid) {
			continue
		}
	}
}

// hold stops a process. It returns false where tracing is forbidden.
func hold(pid int) bool {
	if unix.PtraceSeize(pid) != nil {
		return false
	}
	if unix.PtraceInterrupt(pid) != nil {
		return true // it is ending
	}
	if status, ok := await(pid); ok && status.Stopped() {
		// Without these options the process would be killed before it has reaped its children.
		_ = unix.PtraceSetOptions(pid, unix.PTRACE_O_EXITKILL|unix.PTRACE_O_TRACESYSGOOD)
	}
	return true
}

// await waits until a traced process stops or ends.
func await(pid int) (status unix.WaitStatus, ok bool) {
	for deadline := time.Now().Add(reapTimeout); time.Now().Before(deadline); time.Sleep(reapTimeout / 5000) {
		if got, err := unix.Wait4(pid, &status, unix.WALL|unix.WNOHANG, nil); got == pid || err != nil {
			return status, err == nil
		}
	}
	return status, false
}

// reap lets a traced process reap its dead children, and stops it before it does anything else.
func reap(pid int, children []int) {
	const syscallStop = unix.SIGTRAP | 0x80
	signal := 0
	deadline := time.Now().Add(reapTimeout)
	for slices.ContainsFunc(children, exists) && time.Now().Before(deadline) {
		if unix.PtraceSyscall(pid, signal) != nil {
			return
		}
		status, ok := await(pid)
		if !ok || !status.Stopped() || status.StopSignal() == syscallStop && !waits(pid) {
			return
		}
		if signal = 0; status.StopSignal() == unix.SIGCHLD {
			signal = int(unix.SIGCHLD) // pass it on: some shells reap only after this signal
		}
	}
}

// harmless lists the system calls that a shell makes until it has reaped all its children. None of them starts, signals
// or changes anything.
var harmless = []int{
	unix.SYS_WAIT4, unix.SYS_WAITID, unix.SYS_RESTART_SYSCALL,
	unix.SYS_RT_SIGACTION, unix.SYS_RT_SIGPROCMASK, unix.SYS_RT_SIGRETURN, unix.SYS_RT_SIGSUSPEND,
	unix.SYS_READ, unix.SYS_CLOSE, // a child's output
	unix.SYS_BRK, unix.SYS_MMAP, unix.SYS_MUNMAP,
}

// waits reports whether a process that is stopped at a system call makes that call only to wait for its children.
func waits(pid int) bool {
	line, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/syscall")
	if err != nil {
		return false
	}
	fields := append(strings.Fields(string(line)), "", "") // the call's number, then its arguments
	call, err := strconv.Atoi(fields[0])
	switch {
	case err != nil:
		return false
	case call == unix.SYS_WRITE:
		return fields[1] == "0x2" // it reports on its standard error that a child was killed
	default:
		return call < 0 || slices.Contains(harmless, call) // negative: it returns from a signal handler
	}
}

func exists(pid int) bool { return unix.Kill(pid, 0) == nil }
