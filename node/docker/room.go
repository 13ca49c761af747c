package docker

import (
	"os"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// room returns how much of each resource is free on this host, which is also the engine's host. A value that cannot be
// read is zero, which means that it is not measured.
func room(images runtime.Disk, node []runtime.Disk) runtime.Room {
	return runtime.Room{
		Memory:      available(read("/proc/meminfo")),
		ImageFS:     images,
		NodeFS:      node,
		PIDs:        pids(read("/proc/loadavg"), read(kernel+"pid_max"), read(kernel+"threads-max")),
		Connections: free(number(read(conntrack+"count")), number(read(conntrack+"max"))),
	}
}

// kernel is the directory of the kernel's own settings.
const kernel = "/proc/sys/kernel/"

// conntrack is the common prefix of the paths that describe the kernel's table of connections. Each network namespace
// has its own table.
const conntrack = "/proc/sys/net/netfilter/nf_conntrack_"

// free returns a resource's Share, given the used amount and the total.
func free(taken, all uint64) runtime.Share {
	return runtime.Share{Free: all - min(all, taken), All: all}
}

// read returns a file's content, or "" if it cannot be read.
func read(path string) string {
	raw, err := os.ReadFile(path)
	if err != nil {
		return ""
	}
	return string(raw)
}

// available parses /proc/meminfo. MemAvailable is how much memory programs could get without swapping.
func available(meminfo string) runtime.Share {
	const kibi = 1 << 10
	values := map[string]uint64{}
	for line := range strings.Lines(meminfo) {
		name, rest, _ := strings.Cut(line, ":")
		if fields := strings.Fields(rest); len(fields) > 0 {
			values[name] = number(fields[0])
		}
	}
	if _, known := values["MemAvailable"]; !known {
		return runtime.Share{}
	}
	return runtime.Share{Free: values["MemAvailable"] * kibi, All: values["MemTotal"] * kibi}
}

// pids returns how many more threads the host can have. The number of threads is in the fourth field of /proc/loadavg,
// "running/all".
func pids(loadavg, pidMax, threadsMax string) runtime.Share {
	fields := strings.Fields(loadavg)
	most := min(number(pidMax), number(threadsMax))
	if len(fields) < 4 || most == 0 {
		return runtime.Share{}
	}
	_, all, _ := strings.Cut(fields[3], "/")
	return free(number(all), most)
}

// number parses a number. It returns 0 if the text is not one.
func number(text string) uint64 {
	n, err := strconv.ParseUint(strings.TrimSpace(text), 10, 64)
	if err != nil {
		return 0
	}
	return n
}
