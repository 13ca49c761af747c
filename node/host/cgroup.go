package host

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// Cgroup holds the directories of a running container's cgroup. A directory is "" if the host lacks it.
type Cgroup struct {
	unified string // cgroup v2 directory; on v1 hosts it is often missing or has no controllers
	hugeTLB string // directory of the cgroup v1 hugetlb controller
	freezer string // directory of the cgroup v1 freezer controller
}

// FindCgroup finds a container's cgroup. The result is zero if the container is not running.
func FindCgroup(root, id string, pid int) (group Cgroup) {
	text, _ := os.ReadFile(filepath.Join(root, "proc", strconv.Itoa(pid), "cgroup"))
	for line := range strings.Lines(string(text)) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":") // hierarchy number, controllers, path
		controllers, path, _ := strings.Cut(line, ":")
		prefix, suffix, found := strings.Cut(path, id)
		if !found {
			continue // the pid belongs to another process by now
		}
		suffix, _, _ = strings.Cut(suffix, "/") // the container may have moved its first process to a child cgroup
		dir := filepath.Join(root, cgroupRoot, controllers, prefix+id+suffix)
		switch {
		case controllers == "":
			group.unified = dir
		case slices.Contains(strings.Split(controllers, ","), "hugetlb"):
			group.hugeTLB = dir
		case slices.Contains(strings.Split(controllers, ","), "freezer"):
			group.freezer = dir
		}
	}
	return group
}

// OOMKill says what the kernel kills when a container is out of memory. Cgroup v1 always kills one process.
type OOMKill int

// The values of memory.oom.group.
const (
	KillProcess   OOMKill = 0 // as under Docker
	KillContainer OOMKill = 1 // as under Kubernetes
)

// ApplyCgroupLimits writes the settings that the engine's API lacks directly to a container's cgroup.
func ApplyCgroupLimits(root string, group Cgroup, spec *corev1.Container, kill OOMKill) error {
	errs := []error{writeCgroupFile(group.unified, "memory.oom.group", int64(kill))}
	for size := range HugePagePools(root) {
		prefix, limit := hugeTLBPrefix(size), hugePageLimit(spec, size)
		// Beyond the limit on reservations, mmap fails. Beyond the limit on use, the process gets SIGBUS. That signal
		// would crash programs that merely probe for huge pages. So only containers that request huge pages get both
		// limits.
		errs = append(errs,
			writeCgroupFile(group.unified, prefix+".rsvd.max", limit),
			writeCgroupFile(group.hugeTLB, prefix+".rsvd.limit_in_bytes", limit))
		if limit > 0 {
			errs = append(errs,
				writeCgroupFile(group.unified, prefix+".max", limit),
				writeCgroupFile(group.hugeTLB, prefix+".limit_in_bytes", limit))
		}
	}
	return errors.Join(errs...)
}

// SetCPUWeight gives a container a weight of cgroup v2 in proportion to its shares. Left to itself, runc before 1.3.2
// ranks anything up to 2,597 shares below a container that has none. It does nothing for 0, or with cgroup v1.
func SetCPUWeight(group Cgroup, shares int64) error {
	const (
		defaultShares = 1024
		defaultWeight = 100
		maxWeight     = 10_000
	)
	if shares == 0 {
		return nil
	}
	return writeCgroupFile(group.unified, "cpu.weight", min(maxWeight, max(1, shares*defaultWeight/defaultShares)))
}

// writeCgroupFile writes a value to a file of a cgroup, unless the file already holds that value. It does nothing if
// the file does not exist, because the kernel lacks the feature or the container has exited.
func writeCgroupFile(dir, name string, value int64) error {
	if dir == "" {
		return nil
	}
	path, text := filepath.Join(dir, name), strconv.FormatInt(value, 10)
	current, err := os.ReadFile(path)
	if err == nil && strings.TrimSpace(string(current)) != text {
		err = os.WriteFile(path, []byte(text), 0o644)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// CheckMemoryLimit returns an error if a container uses more memory than a new limit allows. With cgroup version 1 the
// kernel rejects such a limit itself. With version 2 the kernel would kill the container.
func CheckMemoryLimit(group Cgroup, limit int64) error {
	if group.unified == "" || limit == 0 {
		return nil
	}
	used := readInt(filepath.Join(group.unified, "memory.current"))
	stat, _ := os.ReadFile(filepath.Join(group.unified, "memory.stat"))
	for line := range strings.Lines(string(stat)) {
		if key, value, _ := strings.Cut(strings.TrimSpace(line), " "); key == "active_file" || key == "inactive_file" {
			cached, _ := strconv.ParseInt(value, 10, 64)
			used -= cached // the kernel can drop cached files
		}
	}
	if used > limit {
		return fmt.Errorf("the container uses %d MiB of memory, more than the new limit of %d MiB", used>>20, limit>>20)
	}
	return nil
}
