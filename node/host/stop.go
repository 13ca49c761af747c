package host

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// The real-time signals, as Docker numbers them.
const (
	sigRTMin = 34
	sigRTMax = 64
)

// SignalMain sends a stop signal, as Docker names it, to the oldest process of a container's cgroup.
func SignalMain(group, signal string) {
	all := slices.Collect(maps.Values(CgroupProcesses(group)))
	if len(all) == 0 {
		return
	}
	oldest := slices.MinFunc(all, func(a, b Process) int { // start times are decimal numbers
		return cmp.Or(cmp.Compare(len(a.start), len(b.start)), cmp.Compare(a.start, b.start), cmp.Compare(a.pid, b.pid))
	})
	_ = unix.Kill(oldest.pid, parseSignal(signal)) // an error means that it has exited
}

// parseSignal reads a signal such as "SIGINT", "quit", "3" or "RTMIN+3". The default is SIGTERM.
func parseSignal(name string) unix.Signal {
	name = strings.TrimPrefix(strings.ToUpper(name), "SIG")
	if number, err := strconv.Atoi(name); err == nil {
		return unix.Signal(number)
	}
	for prefix, base := range map[string]int{"RTMIN": sigRTMin, "RTMAX": sigRTMax} {
		if rest, ok := strings.CutPrefix(name, prefix); ok {
			offset, _ := strconv.Atoi(rest) // 0 if there is none
			return unix.Signal(base + offset)
		}
	}
	return cmp.Or(unix.SignalNum("SIG"+name), unix.SIGTERM)
}

// KillCgroup sends SIGKILL to all processes of a cgroup.
func KillCgroup(group string) {
	for pid := range CgroupProcesses(group) {
		_ = unix.Kill(pid, unix.SIGKILL) // an error means that it has exited
	}
}
