// Package usage reads how much cpu, memory and how many processes containers and the whole node use. It reads the files
// of control groups, version 1 or 2, which is far cheaper than asking the engine. It never writes. Start at Meter.
package usage

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"
)

// forgetAfter is how long a Meter remembers the control group of a container that is no longer measured.
const forgetAfter = 5 * time.Minute

// Sample is the usage of a container or a node at one moment.
type Sample struct {
	At  time.Time
	CPU time.Duration // consumed since the container or the node started
	// Memory is the working set in bytes: all memory in use, minus the file cache that the kernel would reclaim first.
	Memory uint64
	// Processes includes threads, because each takes a process ID. It is zero if the kernel has no pids controller.
	Processes uint64
}

// Millicores returns the average cpu usage between an earlier sample and s, rounded up. ok is false if the two cannot
// be compared, for example because the counter was reset.
func (s Sample) Millicores(earlier Sample) (millicores int64, ok bool) {
	elapsed := s.At.Sub(earlier.At).Milliseconds()
	if earlier.At.IsZero() || elapsed <= 0 || s.CPU < earlier.CPU {
		return 0, false
	}
	return ((s.CPU - earlier.CPU).Microseconds() + elapsed - 1) / elapsed, true
}

// Meter measures the containers of one host. It is safe for concurrent use.
type Meter struct {
	cgroups string
	proc    string

	mu     sync.Mutex
	known  map[string]*group // by container ID; guarded by mu
	pruned time.Time         // guarded by mu
}

// New returns a Meter that looks for sys/fs/cgroup and proc below root, which is "/" except in tests.
func New(root string) *Meter {
	return &Meter{
		cgroups: filepath.Join(root, "sys/fs/cgroup"),
		proc:    filepath.Join(root, "proc"),
		known:   map[string]*group{},
	}
}

// Container measures a running container. It calls pid for the ID of the container's first process, but only if it does
// not know the container's control group yet. The error is fs.ErrNotExist if the container has ended.
func (m *Meter) Container(id string, pid func() (int, error)) (Sample, error) {
	g := m.recall(id)
	if g == nil {
		first, err := pid()
		if err != nil {
			return Sample{}, err
		}
		if g, err = m.find(id, first); err != nil {
			return Sample{}, fmt.Errorf("find the control group of container %s: %w", id, err)
		}
		m.remember(id, g)
	}
	sample, err := g.read()
	if err != nil {
		return Sample{}, fmt.Errorf("measure container %s: %w", id, err)
	}
	return sample, nil
}

// Node measures the whole host, including programs that run outside containers.
func (m *Meter) Node() (Sample, error) {
	sample, err := m.root().read()
	if err != nil {
		return Sample{}, fmt.Errorf("measure the node: %w", err)
	}
	// The root group does not count its processes. The fourth field of loadavg is RUNNING/ALL.
	load, err := readFile(filepath.Join(m.proc, "loadavg"), nil)
	if err != nil {
		return Sample{}, fmt.Errorf("measure the node: %w", err)
	}
	_, all, _ := strings.Cut(string(load), "/")
	all, _, _ = strings.Cut(all, " ")
	if sample.Processes, err = strconv.ParseUint(all, 10, 64); err != nil {
		return Sample{}, fmt.Errorf("count the node's processes: %w", err)
	}
	return sample, nil
}

// recall returns a container's control group, or nil if it is not known.
func (m *Meter) recall(id string) *group {
	m.mu.Lock()
	defer m.mu.Unlock()
	g := m.known[id]
	if g != nil {
		g.used = time.Now()
	}
	return g
}

// remember stores a container's control group, and drops the groups that have not been used for a while.
func (m *Meter) remember(id string, g *group) {
	m.mu.Lock()
	defer m.mu.Unlock()
	g.used = time.Now()
	m.known[id] = g
	if time.Since(m.pruned) < forgetAfter {
		return
	}
	m.pruned = g.used
	for id, old := range m.known {
		if time.Since(old.used) > forgetAfter {
			delete(m.known, id)
		}
	}
}
