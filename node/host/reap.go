package host

import (
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// A killed process stays a zombie until its parent reaps it. The parent of orphans is the container's init process, and
// that process often reaps nothing. So killing a shell together with its children leaves a zombie each time. Killing
// the children first is no better: the shell would run its failure path, perhaps restarting a healthy program. So the
// parent is stopped with ptrace while its children die. The parent is then allowed only to reap them, and is killed
// afterwards.

// reapTimeout bounds the wait for one process: a parent reaps its children within microseconds.
const reapTimeout = 250 * time.Millisecond

// killTree kills processes and has their parents reap them.
func killTree(found map[int]Process) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		// Only the thread that traces a process can detach from it. This thread stays locked, so it ends with the
		// goroutine, and the kernel detaches it from every process.
		runtime.LockOSThread()
		tree := processTree{processes: found, handles: map[int]*os.Process{}}
		defer tree.release()
		tree.open()
		for pid, p := range found {
			if _, child := found[p.parent]; !child {
				tree.kill(pid)
			}
		}
	}()
	<-done
}

// processTree is a set of processes that are killed together.
type processTree struct {
	processes map[int]Process
	handles   map[int]*os.Process // each refers to its process even if the pid is reused
}

// open opens a handle for each process, unless the process has exited or its pid has been reused.
func (tree *processTree) open() {
	for pid, p := range tree.processes {
		handle, err := os.FindProcess(pid)
		if err != nil {
			continue
		}
		if current, ok := readProcess(pid); ok && current.start == p.start {
			tree.handles[pid] = handle
		} else {
			_ = handle.Release()
		}
	}
}

func (tree *processTree) release() {
	for _, handle := range tree.handles {
		_ = handle.Release()
	}
}

// kill kills a process and its children.
func (tree *processTree) kill(pid int) {
	var children []int
	for child, p := range tree.processes {
		if p.parent == pid {
			children = append(children, child)
		}
	}
	handle := tree.handles[pid]
	traced := handle != nil && len(children) > 0 && ptraceStop(pid)
	if handle != nil && !traced {
		_ = handle.Kill() // an error means that it has already exited
	}
	for _, child := range children {
		tree.kill(child)
	}
	if traced {
		letReap(pid, children)
		_ = handle.Kill()
		for status, ok := waitTraced(pid); ok && status.Stopped(); status, ok = waitTraced(pid) {
			continue
		}
	}
}

// ptraceStop stops a process. It returns false where tracing is forbidden.
func ptraceStop(pid int) bool {
	if unix.PtraceSeize(pid) != nil {
		return false
	}
	if unix.PtraceInterrupt(pid) != nil {
		return true // it is exiting
	}
	if status, ok := waitTraced(pid); ok && status.Stopped() {
		// Without these options the process would be killed before it has reaped its children.
		_ = unix.PtraceSetOptions(pid, unix.PTRACE_O_EXITKILL|unix.PTRACE_O_TRACESYSGOOD)
	}
	return true
}

// waitTraced waits until a traced process stops or exits.
func waitTraced(pid int) (status unix.WaitStatus, ok bool) {
	for deadline := time.Now().Add(reapTimeout); time.Now().Before(deadline); time.Sleep(reapTimeout / 5000) {
		if got, err := unix.Wait4(pid, &status, unix.WALL|unix.WNOHANG, nil); got == pid || err != nil {
			return status, err == nil
		}
	}
	return status, false
}

// letReap lets a traced process reap its dead children, and stops it before it does anything else.
func letReap(pid int, children []int) {
	const syscallStop = unix.SIGTRAP | 0x80
	signal := 0
	deadline := time.Now().Add(reapTimeout)
	for slices.ContainsFunc(children, processExists) && time.Now().Before(deadline) {
		if unix.PtraceSyscall(pid, signal) != nil {
			return
		}
		status, ok := waitTraced(pid)
		if !ok || !status.Stopped() || status.StopSignal() == syscallStop && !isReaping(pid) {
			return
		}
		signal = 0
		if status.StopSignal() == unix.SIGCHLD {
			signal = int(unix.SIGCHLD) // pass it on: some shells reap only after this signal
		}
	}
}

// reapSyscalls lists the system calls that a shell makes until it has reaped all its children. None of them starts,
// signals or changes anything.
var reapSyscalls = []int{
	unix.SYS_WAIT4, unix.SYS_WAITID, unix.SYS_RESTART_SYSCALL,
	unix.SYS_RT_SIGACTION, unix.SYS_RT_SIGPROCMASK, unix.SYS_RT_SIGRETURN, unix.SYS_RT_SIGSUSPEND,
	unix.SYS_READ, unix.SYS_CLOSE, // a child's output
	unix.SYS_BRK, unix.SYS_MMAP, unix.SYS_MUNMAP,
}

// isReaping reports whether a process that is stopped at a system call makes that call only to wait for its children.
func isReaping(pid int) bool {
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
		return fields[1] == "0x2" // the process reports on its standard error that a child was killed
	default:
		return call < 0 || slices.Contains(reapSyscalls, call) // negative when returning from a signal handler
	}
}

func processExists(pid int) bool { return unix.Kill(pid, 0) == nil }
