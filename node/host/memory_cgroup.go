package host

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
)

const cgroupMount = "sys/fs/cgroup"

// CreateMemoryCgroup creates a cgroup directly below the root, or changes the limit of one that exists. Beyond limit
// bytes, the kernel swaps out or kills only the processes in that cgroup.
func CreateMemoryCgroup(root, name string, limit int64) error {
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

// RemoveCgroup removes a cgroup directly below the root from all hierarchies, as far as it has no processes.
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
