package testhost

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// cgroupRoot is the cgroup mount point. Version 1 has a subdirectory for each controller; version 2 has its groups
// directly here.
const cgroupRoot = "/sys/fs/cgroup"

// hostWeight is how many ordinary processes weigh as much as a host's containers. By default the containers of all
// hosts would share one group with the CPU weight of a single process. They would then take seconds to respond while
// other tests run.
const hostWeight = 64

// setCgroupWeight gives the control group of a host's containers the CPU share of that many ordinary processes. It
// creates the group if needed.
func setCgroupWeight(host string, processes int) error {
	share := filepath.Join(cgroupRoot, "cpu", host, "cpu.shares")
	value := processes * 1024
	if _, err := os.Stat(filepath.Join(cgroupRoot, "cgroup.controllers")); err == nil {
		share = filepath.Join(cgroupRoot, host, "cpu.weight")
		value = processes * 100
	}
	if err := os.MkdirAll(filepath.Dir(share), 0o755); err != nil {
		return fmt.Errorf("create a cgroup: %w", err)
	}
	if err := os.WriteFile(share, fmt.Append(nil, value), 0o644); err != nil {
		return fmt.Errorf("set the CPU share of a cgroup: %w", err)
	}
	return nil
}

// removeCgroups removes the cgroups of the site's hosts, including child cgroups that containers left behind because
// their shim was killed.
func (s *site) removeCgroups() error {
	v2, _ := filepath.Glob(filepath.Join(cgroupRoot, s.name+"-*"))
	v1, _ := filepath.Glob(filepath.Join(cgroupRoot, "*", s.name+"-*"))
	var groups []string
	for _, host := range append(v2, v1...) {
		err := filepath.WalkDir(host, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.IsDir() {
				groups = append(groups, path)
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("list cgroups: %w", err)
		}
	}
	for _, group := range slices.Backward(groups) {
		if err := removeCgroup(group); err != nil {
			return fmt.Errorf("remove cgroup %s: %w", group, err)
		}
	}
	return nil
}

// removeCgroup removes a cgroup without children. It kills any process that is still in it: a container that started
// while its shim was killed has no parent in the site. A cgroup also stays busy while threads of a killed process exit.
func removeCgroup(group string) error {
	for deadline := time.Now().Add(waitTimeout); ; time.Sleep(pollInterval) {
		err := syscall.Rmdir(group)
		if err == nil || errors.Is(err, syscall.ENOENT) {
			return nil
		}
		if !errors.Is(err, syscall.EBUSY) || time.Now().After(deadline) {
			return err
		}
		members, _ := os.ReadFile(filepath.Join(group, "cgroup.procs"))
		for member := range strings.FieldsSeq(string(members)) {
			if pid, _ := strconv.Atoi(member); pid > 0 {
				syscall.Kill(pid, syscall.SIGKILL)
			}
		}
	}
}
