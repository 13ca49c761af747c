package usage

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// cgroup holds the directories of one cgroup. Version 1 has a directory for each controller; in version 2 they are all
// the same.
type cgroup struct {
	isV2              bool // the cgroup uses version 2
	cpu, memory, pids string
	limiter           string    // enforces the CPU limit; "" for the root
	process           string    // the directory of the container's first process in /proc; "" for the root
	lastUsed          time.Time // when it was last measured; guarded by Meter.mu
}

// isV2 reports whether the host uses version 2. A hybrid host keeps its controllers in version 1.
func (m *Meter) isV2() bool {
	_, err := os.Stat(filepath.Join(m.cgroups, "cgroup.controllers"))
	return err == nil
}

// rootCgroup returns the group that contains all processes of the host.
func (m *Meter) rootCgroup() *cgroup {
	if m.isV2() {
		return &cgroup{isV2: true, cpu: m.cgroups, memory: m.cgroups}
	}
	return &cgroup{cpu: filepath.Join(m.cgroups, "cpuacct"), memory: filepath.Join(m.cgroups, "memory")}
}

// findCgroup returns the group of a container, given one of its processes. The path depends on the engine's cgroup
// driver, but always contains the container's ID.
func (m *Meter) findCgroup(id string, pid int) (*cgroup, error) {
	listed, err := os.ReadFile(filepath.Join(m.proc, strconv.Itoa(pid), "cgroup"))
	if err != nil {
		return nil, err
	}
	dirs := map[string]string{} // by controller; version 2 names none
	for line := range strings.Lines(string(listed)) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controllers, path, _ := strings.Cut(line, ":")
		before, after, found := strings.Cut(path, id)
		if !found {
			continue
		}
		after, _, _ = strings.Cut(after, "/") // the process may have moved to a group below the container's
		for controller := range strings.SplitSeq(controllers, ",") {
			dirs[controller] = filepath.Join(m.cgroups, controller, before+id+after)
		}
	}
	g := &cgroup{cpu: dirs["cpuacct"], memory: dirs["memory"], pids: dirs["pids"]}
	g.limiter = dirs["cpu"]
	if m.isV2() {
		g = &cgroup{isV2: true}
		g.cpu = dirs[""]
		g.memory, g.pids = g.cpu, g.cpu
		g.limiter = g.cpu
	}
	g.process = filepath.Join(m.proc, strconv.Itoa(pid))
	if g.cpu == "" || g.memory == "" {
		return nil, fmt.Errorf("process %d is not in the container's cgroup: %w", pid, fs.ErrNotExist)
	}
	return g, nil
}

// read measures the group.
func (g *cgroup) read() (Sample, error) {
	r := &statReader{buffer: make([]byte, 0, 4096)}
	s := Sample{At: time.Now()}
	var total, inactive uint64
	if g.isV2 {
		s.CPU = time.Duration(r.field(g.cpu, "cpu.stat", "usage_usec")) * time.Microsecond
		inactive = r.field(g.memory, "memory.stat", "inactive_file")
		var exists bool
		total, exists = r.optional(g.memory, "memory.current")
		if !exists { // the root cgroup lacks this file
			total = r.field(g.memory, "memory.stat", "anon") + r.field(g.memory, "memory.stat", "file")
		}
	} else {
		s.CPU = time.Duration(r.number(g.cpu, "cpuacct.usage"))
		inactive = r.field(g.memory, "memory.stat", "total_inactive_file")
		total = r.number(g.memory, "memory.usage_in_bytes")
	}
	s.Memory = total - min(total, inactive) // the two files are not read at the same instant
	if g.pids != "" {
		s.Processes, _ = r.optional(g.pids, "pids.current")
	}
	if g.limiter != "" {
		s.Throttling = g.readThrottling(r.buffer)
	}
	return s, r.err
}

// readThrottling returns zero if the kernel does not limit the group's CPU time.
func (g *cgroup) readThrottling(buffer []byte) Throttling {
	r := &statReader{buffer: buffer}
	r.load(g.limiter, "cpu.stat")
	t := Throttling{Periods: r.loadedField("nr_periods"), Throttled: r.loadedField("nr_throttled")}
	if g.isV2 {
		t.Time = time.Duration(r.loadedField("throttled_usec")) * time.Microsecond
	} else {
		t.Time = time.Duration(r.loadedField("throttled_time"))
	}
	if r.err != nil {
		return Throttling{}
	}
	return t
}

// readNetwork sums the counters of a process's network interfaces, except loopback.
func readNetwork(process string) (sum Network, _ error) {
	const received, transmitted = 0, 8 // the columns after the interface's name
	r := &statReader{}
	for line := range bytes.Lines(r.load(process, "net/dev")) {
		name, counters, _ := bytes.Cut(line, []byte(":"))
		if columns := bytes.Fields(counters); len(columns) > transmitted && string(bytes.TrimSpace(name)) != "lo" {
			sum.Received += r.parse(columns[received], "net/dev")
			sum.Transmitted += r.parse(columns[transmitted], "net/dev")
		}
	}
	return sum, r.err
}

// statReader reads numbers from files. It keeps the first error, and returns zeros after that.
type statReader struct {
	buffer []byte
	err    error
}

func (r *statReader) load(dir, file string) []byte {
	if r.err == nil {
		r.buffer, r.err = readFile(dir+"/"+file, r.buffer[:0])
	}
	return r.buffer
}

func (r *statReader) parse(text []byte, what string) uint64 {
	if r.err != nil {
		return 0
	}
	n, err := strconv.ParseUint(string(bytes.TrimSpace(text)), 10, 64)
	if err != nil {
		r.err = fmt.Errorf("read %s: %w", what, err)
	}
	return n
}

// number reads a file that holds a single number.
func (r *statReader) number(dir, file string) uint64 { return r.parse(r.load(dir, file), file) }

// optional is like number, but a missing file is not an error.
func (r *statReader) optional(dir, file string) (n uint64, exists bool) {
	if r.err != nil {
		return 0, false
	}
	n = r.number(dir, file)
	if errors.Is(r.err, fs.ErrNotExist) {
		r.err = nil
		return 0, false
	}
	return n, true
}

// field reads one value from a file whose lines have the form NAME VALUE.
func (r *statReader) field(dir, file, name string) uint64 {
	r.load(dir, file)
	return r.loadedField(name)
}

// loadedField is like field for the file that was loaded last.
func (r *statReader) loadedField(name string) uint64 {
	for line := range bytes.Lines(r.buffer) {
		if key, value, _ := bytes.Cut(line, []byte(" ")); string(key) == name {
			return r.parse(value, name)
		}
	}
	if r.err == nil {
		r.err = fmt.Errorf("the cgroup's statistics have no %s", name)
	}
	return 0
}

// readFile appends a file's content to buffer. It needs half as many system calls as os.ReadFile, which also registers
// the file with the poller.
func readFile(path string, buffer []byte) ([]byte, error) {
	fd, err := syscall.Open(path, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return buffer, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	defer syscall.Close(fd)
	var chunk [4096]byte
	for {
		n, err := syscall.Read(fd, chunk[:])
		switch {
		case err == syscall.EINTR:
		case err == syscall.ENODEV: // the group was removed after the file was opened
			return buffer, &fs.PathError{Op: "read", Path: path, Err: fs.ErrNotExist}
		case err != nil:
			return buffer, &fs.PathError{Op: "read", Path: path, Err: err}
		case n == 0:
			return buffer, nil
		default:
			buffer = append(buffer, chunk[:n]...)
		}
	}
}
