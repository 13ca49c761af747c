package host

import (
	"crypto/rand"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

const cgroupMount = "sys/fs/cgroup"

// scopeScript starts the scope $0 with the options $@, and keeps it until its input ends. With cgroup v2, a cgroup that
// has children with limits must have no process of its own, so the shell moves into a child.
const scopeScript = `exec systemd-run --quiet --scope --collect --slice=system.slice --unit="$0" \
	--description="A build of Mainstay" --property=Delegate=yes "$@" /bin/sh -ec "
	if cd /sys/fs/cgroup/system.slice/$0; then mkdir keeper; echo 0 >keeper/cgroup.procs; fi
	echo
	exec cat"
`

// CgroupLimits are those of a cgroup.
type CgroupLimits struct {
	Memory        int64 // bytes; beyond it, the kernel swaps out or kills only the processes in that cgroup
	IsLowPriority bool  // it has at most lowPriorityProcesses, and a tenth of the default CPU weight
}

// lowPriorityProcesses counts threads too.
const lowPriorityProcesses = "1024"

// CreateCgroup creates a cgroup in which others may create their own, and returns its path. If systemd owns the host's
// cgroups, it is a delegated scope, which also goes if this process dies. Otherwise it is directly below the root.
func CreateCgroup(root, name string, limits CgroupLimits) (path string, remove func(), err error) {
	if _, err := os.Stat(filepath.Join(root, runtimeUnits)); err != nil {
		return "/" + name, func() { RemoveCgroup(root, name) }, createTopCgroup(root, name, limits)
	}
	scope := fmt.Sprintf("%s-%.8s.scope", name, rand.Text()) // systemd may still be removing the last one
	args := []string{scope, fmt.Sprint("--property=MemoryMax=", limits.Memory)}
	if limits.IsLowPriority {
		args = append(args, "--property=TasksMax="+lowPriorityProcesses, "--property=CPUWeight=10")
	}
	keeper, err := StartWatchdog(scopeScript, args, nil)
	if err != nil {
		return "", nil, fmt.Errorf("systemd-run: %w", err)
	}
	path = "/system.slice/" + scope
	return path, func() {
		keeper.Trigger("")
		_ = keeper.Wait()        // it may have been killed
		RemoveCgroup(root, path) // with cgroup v1, systemd does not manage all hierarchies
	}, nil
}

// createTopCgroup creates a cgroup directly below the root, or changes the limits of one that exists.
func createTopCgroup(root, name string, limits CgroupLimits) error {
	_, err := os.Stat(filepath.Join(root, cgroupMount, "cgroup.controllers"))
	isUnified := err == nil
	type setting struct{ file, value string }
	set := func(controller string, v1, v2 setting) error {
		dir, chosen := filepath.Join(root, cgroupMount, controller, name), v1
		if isUnified {
			dir, chosen = filepath.Join(root, cgroupMount, name), v2
		}
		if err := os.Mkdir(dir, 0o755); err != nil && !os.IsExist(err) {
			return err
		}
		return os.WriteFile(filepath.Join(dir, chosen.file), []byte(chosen.value), 0o644)
	}
	memory := strconv.FormatInt(limits.Memory, 10)
	if err := set("memory", setting{"memory.limit_in_bytes", memory}, setting{"memory.max", memory}); err != nil {
		RemoveCgroup(root, name)
		return err
	}
	if limits.IsLowPriority { // a host without these controllers cannot limit its containers either
		_ = set("pids", setting{"pids.max", lowPriorityProcesses}, setting{"pids.max", lowPriorityProcesses})
		_ = set("cpu", setting{"cpu.shares", "102"}, setting{"cpu.weight", "10"})
	}
	return nil
}

// ProcessesBelow returns the processes of each child of a cgroup.
func ProcessesBelow(root, name string) (children [][]int) {
	for _, hierarchy := range []string{"", "memory"} {
		pattern := filepath.Join(root, cgroupMount, hierarchy, name)
		files, _ := filepath.Glob(pattern + "/*/cgroup.procs")
		deeper, _ := filepath.Glob(pattern + "/*/*/cgroup.procs") // BuildKit puts its steps below a parent of its own
		for _, file := range append(files, deeper...) {
			text, _ := os.ReadFile(file) // the child may be gone
			var pids []int
			for _, field := range strings.Fields(string(text)) {
				if pid, _ := strconv.Atoi(field); pid > 0 { // those of another PID namespace are listed as 0
					pids = append(pids, pid)
				}
			}
			children = append(children, pids)
		}
	}
	return children
}

// RemoveCgroup removes a cgroup from all hierarchies, as far as it has no processes. name may be a pattern.
func RemoveCgroup(root, name string) {
	groups, _ := filepath.Glob(filepath.Join(root, cgroupMount, "*", name)) // the pattern is valid
	unified, _ := filepath.Glob(filepath.Join(root, cgroupMount, name))
	var dirs []string
	for _, group := range append(groups, unified...) {
		_ = filepath.WalkDir(group, func(path string, entry fs.DirEntry, err error) error { // it may not exist
			if err == nil && entry.IsDir() {
				dirs = append(dirs, path)
			}
			return err
		})
	}
	for _, dir := range slices.Backward(dirs) {
		_ = os.Remove(dir) // fails, as intended, if a process is left
	}
}
