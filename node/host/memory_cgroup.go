package host

import (
	"crypto/rand"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
)

const cgroupMount = "sys/fs/cgroup"

// scopeScript starts the scope $0 with the memory limit $1, and keeps it until its input ends. With cgroup v2, a cgroup
// that has children with limits must have no process of its own, so the shell moves into a child.
const scopeScript = `exec systemd-run --quiet --scope --collect --slice=system.slice --unit="$0" \
	--description="A build of Mainstay" --property=Delegate=yes --property=MemoryMax="$1" /bin/sh -ec "
	if cd /sys/fs/cgroup/system.slice/$0; then mkdir keeper; echo 0 >keeper/cgroup.procs; fi
	echo
	exec cat"
`

// CreateMemoryCgroup creates a cgroup in which others may create their own, and returns its path. Beyond limit bytes,
// the kernel swaps out or kills only the processes in that cgroup. If systemd owns the host's cgroups, it is a
// delegated scope, which also goes if this process dies. Otherwise it is directly below the root.
func CreateMemoryCgroup(root, name string, limit int64) (path string, remove func(), err error) {
	if _, err := os.Stat(filepath.Join(root, runtimeUnits)); err != nil {
		return "/" + name, func() { RemoveCgroup(root, name) }, createTopCgroup(root, name, limit)
	}
	scope := fmt.Sprintf("%s-%.8s.scope", name, rand.Text()) // systemd may still be removing the last one
	keeper, err := StartWatchdog(scopeScript, []string{scope, strconv.FormatInt(limit, 10)}, nil)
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

// createTopCgroup creates a cgroup directly below the root, or changes the limit of one that exists.
func createTopCgroup(root, name string, limit int64) error {
	file := filepath.Join(root, cgroupMount, "memory", name, "memory.limit_in_bytes")
	if _, err := os.Stat(filepath.Join(root, cgroupMount, "cgroup.controllers")); err == nil {
		file = filepath.Join(root, cgroupMount, name, "memory.max")
	}
	if err := os.Mkdir(filepath.Dir(file), 0o755); err != nil && !os.IsExist(err) {
		return err
	}
	err := os.WriteFile(file, []byte(strconv.FormatInt(limit, 10)), 0o644)
	if err != nil {
		RemoveCgroup(root, name)
	}
	return err
}

// RemoveCgroup removes a cgroup from all hierarchies, as far as it has no processes.
func RemoveCgroup(root, name string) {
	groups, _ := filepath.Glob(filepath.Join(root, cgroupMount, "*", name)) // the pattern is valid
	var dirs []string
	for _, group := range append(groups, filepath.Join(root, cgroupMount, name)) {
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
