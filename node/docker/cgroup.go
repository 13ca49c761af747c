package docker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/container"
	corev1 "k8s.io/api/core/v1"
)

// controlGroup holds the directories of a running container's control group. A directory is "" if the host lacks it.
type controlGroup struct {
	unified string // version 2; hosts with version 1 often have none, or one without controllers
	hugeTLB string // the hugetlb controller of version 1
}

// controlGroupOf finds a container's control group. The result is zero if the container does not run.
func controlGroupOf(root string, c *container.InspectResponse) (group controlGroup) {
	text, _ := os.ReadFile(filepath.Join(root, "proc", strconv.Itoa(c.State.Pid), "cgroup"))
	for line := range strings.Lines(string(text)) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":") // hierarchy number, controllers, path
		controllers, path, _ := strings.Cut(line, ":")
		above, own, found := strings.Cut(path, c.ID)
		if !found {
			continue // the pid belongs to another process by now
		}
		own, _, _ = strings.Cut(own, "/") // the container may have moved its first process to a group below its own
		dir := filepath.Join(root, cgroups, controllers, above+c.ID+own)
		switch {
		case controllers == "":
			group.unified = dir
		case slices.Contains(strings.Split(controllers, ","), "hugetlb"):
			group.hugeTLB = dir
		}
	}
	return group
}

// tune makes the settings that the engine's API has no field for, directly in a running container's control group. It
// runs whenever the container is inspected, and so also restores settings that systemd has reset.
func (r *Runtime) tune(c *container.InspectResponse, spec *corev1.Container) {
	if !c.State.Running {
		return
	}
	group := controlGroupOf(r.config.Root, c)
	// When the kernel kills one process for lack of memory, it kills the whole container. Version 1 cannot do that.
	errs := []error{setControl(group.unified, "memory.oom.group", 1)}
	for size := range hugePagePools(r.config.Root) {
		prefix, limit := hugeTLBPrefix(size), hugePageLimit(spec, size)
		// Beyond the limit on reservations, mmap fails. Beyond the limit on use, the process gets SIGBUS, which would
		// crash programs that merely try whether there are huge pages. So only containers that request some get both.
		errs = append(errs,
			setControl(group.unified, prefix+".rsvd.max", limit),
			setControl(group.hugeTLB, prefix+".rsvd.limit_in_bytes", limit))
		if limit > 0 {
			errs = append(errs,
				setControl(group.unified, prefix+".max", limit),
				setControl(group.hugeTLB, prefix+".limit_in_bytes", limit))
		}
	}
	if err := errors.Join(errs...); err != nil {
		r.config.Log.Warn("some limits of a container cannot be set", "container", c.Name, "err", err)
	}
}

// tuneStarted limits a container's huge pages right after its start. On hosts without huge pages nothing is that
// urgent, so the inspection is left to the next list of Pods.
func (r *Runtime) tuneStarted(ctx context.Context, id string, spec *corev1.Container) {
	if len(hugePagePools(r.config.Root)) == 0 {
		return
	}
	if started, err := r.inspect(ctx, id); err == nil { // otherwise the next list tries again
		r.tune(&started, spec)
	}
}

// setControl writes a value to a file of a control group, unless it has that value. It does nothing if the file does
// not exist, because the kernel lacks the feature or the container has ended.
func setControl(dir, name string, value int64) error {
	if dir == "" {
		return nil
	}
	path, text := filepath.Join(dir, name), strconv.FormatInt(value, 10)
	present, err := os.ReadFile(path)
	if err == nil && strings.TrimSpace(string(present)) != text {
		err = os.WriteFile(path, []byte(text), fileMode)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// checkMemoryUse returns an error if a container uses more memory than a new limit allows. With cgroup version 1 the
// kernel refuses such a limit itself. With version 2 it would kill the container.
func checkMemoryUse(group controlGroup, limit int64) error {
	if group.unified == "" || limit == 0 {
		return nil
	}
	used := numberIn(filepath.Join(group.unified, "memory.current"))
	stat, _ := os.ReadFile(filepath.Join(group.unified, "memory.stat"))
	for line := range strings.Lines(string(stat)) {
		if key, value, _ := strings.Cut(strings.TrimSpace(line), " "); key == "active_file" || key == "inactive_file" {
			cached, _ := strconv.ParseInt(value, 10, 64)
			used -= cached // the kernel can drop cached files
		}
	}
	if used > limit {
		return fmt.Errorf("it uses %d MiB of memory, more than the new limit of %d MiB", used>>20, limit>>20)
	}
	return nil
}
