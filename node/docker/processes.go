package docker

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// cgroups is the directory of control groups. Version 1 has a directory for each controller below it.
const cgroups = "/sys/fs/cgroup"

// process is a process of a container, as the host sees it.
type process struct {
	pid, parent, session int
	start                string // its start time; pid and start together are unique
	environ              []byte // may hold secrets: never print it
}

// value returns what an environment variable was set to when the process started, or "". The variable is given with its
// equals sign.
func (p *process) value(variable string) string {
	for set := range bytes.SplitSeq(p.environ, []byte{0}) {
		if value, ok := bytes.CutPrefix(set, []byte(variable)); ok {
			return string(value)
		}
	}
	return ""
}

// readProcess reads a process from /proc. ok is false if it has ended.
func readProcess(pid int) (p process, ok bool) {
	dir := "/proc/" + strconv.Itoa(pid)
	stat, err := os.ReadFile(dir + "/stat")
	if err != nil {
		return p, false
	}
	// After the program's name, which may contain any character, come state, parent, group, session and so on. The
	// start time is the twentieth field.
	const (
		parent  = 1
		session = 3
		start   = 19
	)
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(fields) <= start || fields[0] == "Z" {
		return p, false
	}
	p = process{pid: pid, start: fields[start]}
	p.parent, _ = strconv.Atoi(fields[parent])
	p.session, _ = strconv.Atoi(fields[session])
	p.environ, _ = os.ReadFile(dir + "/environ") // empty if the process is ending
	return p, true
}

// group finds the directory of a container's control group. The error is fs.ErrNotExist if the container does not run.
func (r *Runtime) group(ctx context.Context, id string) (string, error) {
	c, err := r.inspect(ctx, id)
	if err != nil {
		return "", err
	}
	groups, err := os.ReadFile("/proc/" + strconv.Itoa(c.State.Pid) + "/cgroup")
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(string(groups)) {
		parts := strings.SplitN(strings.TrimSpace(line), ":", 3) // hierarchy number, controllers, path
		if len(parts) < 3 || !strings.Contains(parts[2], id) {
			continue
		}
		above, own, _ := strings.Cut(parts[2], id)
		own, _, _ = strings.Cut(own, "/") // the container may have moved its first process to a group below its own
		dir := filepath.Join(cgroups, strings.TrimPrefix(parts[1], "name="), above+id+own)
		if _, err := os.Stat(filepath.Join(dir, processList)); err == nil {
			return dir, nil
		}
	}
	return "", fmt.Errorf("the control group of container %s is not below %s", id, cgroups)
}

const processList = "cgroup.procs"

// processes returns the processes of a control group and of all groups below it, by pid. If the group is gone, there
// are none.
func processes(group string) map[int]process {
	all := map[int]process{}
	_ = filepath.WalkDir(group, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return nil // the group is gone by now
		}
		list, _ := os.ReadFile(filepath.Join(path, processList)) // an error also means that it is gone
		for _, field := range strings.Fields(string(list)) {
			pid, _ := strconv.Atoi(field)
			if p, ok := readProcess(pid); ok {
				all[pid] = p
			}
		}
		return nil
	})
	return all
}

// family returns the processes that a command started, by pid: those for which own returns true, all processes of a
// session, and the children of all these. A session of 0 means none.
func family(all map[int]process, session int, own func(*process) bool) map[int]process {
	found := map[int]process{}
	for grown := true; grown; {
		grown = false
		for pid, p := range all {
			_, known := found[pid]
			_, child := found[p.parent]
			inSession := session > 0 && (pid == session || p.session == session)
			if !known && (child || inSession || own(&p)) {
				found[pid] = p
				grown = true
			}
		}
	}
	return found
}

const (
	// endTimeout bounds the wait for killed processes to end, because probes of other containers wait, too.
	endTimeout  = time.Second
	maxEndPause = 50 * time.Millisecond
)

// endAll kills the processes that find selects from a control group. It repeats this until find returns none, because
// the processes may start others meanwhile.
func endAll(group string, find func(all map[int]process) map[int]process) error {
	killed := map[int]string{} // start times by pid
	begun := time.Now()
	for pause := time.Millisecond; ; pause = min(2*pause, maxEndPause) {
		found := find(processes(group))
		more := false // there are processes that were not killed before
		for pid, p := range found {
			more = more || killed[pid] != p.start
			killed[pid] = p.start
		}
		late := time.Since(begun) > endTimeout
		if len(found) == 0 || late && !more { // a killed process can be slow to free memory or finish disk I/O
			return nil
		}
		if late {
			return fmt.Errorf("processes of %s start others faster than they can be killed", group)
		}
		endFamily(found)
		time.Sleep(pause)
	}
}
