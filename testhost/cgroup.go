package testhost

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// cgroups is the cgroup mount point. Version 1 has a subdirectory for each controller; version 2 has its groups
// directly here.
const cgroups = "/sys/fs/cgroup"

// makeCgroup makes the control group for a host's containers, with the CPU share of 64 ordinary processes. By default
// the containers of all hosts would share one group that weighs no more than a single process, and would take seconds
// to answer while other tests run.
func makeCgroup(host string) error {
	share := filepath.Join(cgroups, "cpu", host, "cpu.shares")
	value := 64 * 1024
	if _, err := os.Stat(filepath.Join(cgroups, "cgroup.controllers")); err == nil {
		share = filepath.Join(cgroups, host, "cpu.weight")
		value = 64 * 100
	}
	if err := os.MkdirAll(filepath.Dir(share), 0o755); err != nil {
		return fmt.Errorf("make a control group: %w", err)
	}
	if err := os.WriteFile(share, fmt.Append(nil, value), 0o644); err != nil {
		return fmt.Errorf("give a control group its share: %w", err)
	}
	return nil
}

// removeCgroups removes the control groups of the site's hosts, including child groups left by containers because their
// shim was killed.
func (s *site) removeCgroups() error {
	unified, _ := filepath.Glob(filepath.Join(cgroups, s.name+"-*"))
	each, _ := filepath.Glob(filepath.Join(cgroups, "*", s.name+"-*"))
	var groups []string
	for _, host := range append(unified, each...) {
		err := filepath.WalkDir(host, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.IsDir() {
				groups = append(groups, path)
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("look for control groups: %w", err)
		}
	}
	for _, group := range slices.Backward(groups) {
		if err := syscall.Rmdir(group); err != nil && !errors.Is(err, syscall.ENOENT) {
			return fmt.Errorf("remove control group %s: %w", group, err)
		}
	}
	return nil
}
