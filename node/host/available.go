package host

import (
	"os"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Available returns how much of each resource is free on this host. The engine runs on the same host. A value that
// cannot be read is zero, meaning not measured.
func Available(images runtime.Disk, node []runtime.Disk) runtime.Availability {
	pidMax, threadsMax := readString(kernelDir+"pid_max"), readString(kernelDir+"threads-max")
	meminfo := readString("/proc/meminfo")
	return runtime.Availability{
		Memory:      parseMeminfo(meminfo),
		SpareMemory: spareMemory(meminfo, readString("/proc/spl/kstat/zfs/arcstats")),
		ImageFS:     images,
		NodeFS:      node,
		PIDs:        availablePIDs(readString("/proc/loadavg"), pidMax, threadsMax),
		Conntrack:   Conntrack(),
	}
}

// Conntrack returns how many entries of the conntrack table are free.
func Conntrack() runtime.Share {
	return newShare(parseUint(readString(conntrackPrefix+"count")), parseUint(readString(conntrackPrefix+"max")))
}

// kernelDir is the directory of the kernel's own settings.
const kernelDir = "/proc/sys/kernel/"

// conntrackPrefix is the common prefix of the paths that describe the conntrack table. Each network namespace
// has its own table.
const conntrackPrefix = "/proc/sys/net/netfilter/nf_conntrack_"

// newShare returns a resource's Share, given the used amount and the total.
func newShare(used, total uint64) runtime.Share {
	return runtime.Share{Free: total - min(total, used), Total: total}
}

// readString returns a file's content, or "" if it cannot be read.
func readString(path string) string {
	raw, err := os.ReadFile(path)
	if err != nil {
		return ""
	}
	return string(raw)
}

const (
	kibi = 1 << 10
	// The columns that hold the values.
	meminfoColumn  = 1 // "SwapFree: 1024 kB"
	arcstatsColumn = 2 // "size 4 1048576"
)

// parseTable returns the number in a column of each line, by the line's first word.
func parseTable(text string, column int) map[string]uint64 {
	values := map[string]uint64{}
	for line := range strings.Lines(text) {
		if fields := strings.Fields(strings.Replace(line, ":", " ", 1)); len(fields) > column {
			values[fields[0]] = parseUint(fields[column])
		}
	}
	return values
}

// spareMemory returns what MemAvailable omits: free swap, and what ZFS caches above its minimum.
func spareMemory(meminfo, arcstats string) uint64 {
	arc := parseTable(arcstats, arcstatsColumn)
	return parseTable(meminfo, meminfoColumn)["SwapFree"]*kibi + arc["size"] - min(arc["size"], arc["c_min"])
}

// parseMeminfo parses /proc/meminfo. MemAvailable is how much memory programs could get without swapping.
func parseMeminfo(meminfo string) runtime.Share {
	values := parseTable(meminfo, meminfoColumn)
	if _, known := values["MemAvailable"]; !known {
		return runtime.Share{}
	}
	return runtime.Share{Free: values["MemAvailable"] * kibi, Total: values["MemTotal"] * kibi}
}

// availablePIDs returns how many more threads the host can have. The number of threads is in the fourth field of
// /proc/loadavg, "running/all".
func availablePIDs(loadavg, pidMax, threadsMax string) runtime.Share {
	fields := strings.Fields(loadavg)
	limit := min(parseUint(pidMax), parseUint(threadsMax))
	if len(fields) < 4 || limit == 0 {
		return runtime.Share{}
	}
	_, total, _ := strings.Cut(fields[3], "/")
	return newShare(parseUint(total), limit)
}

// parseUint parses a number. It returns 0 if the text is not one.
func parseUint(text string) uint64 {
	n, err := strconv.ParseUint(strings.TrimSpace(text), 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// readInt returns the number in one of the kernel's files, or 0 if there is none.
func readInt(path string) int64 {
	n, _ := strconv.ParseInt(strings.TrimSpace(readString(path)), 10, 64)
	return n
}
