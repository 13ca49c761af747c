package host

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

const (
	// PodSlice is the systemd slice of all Pods. Without this slice, the engine puts containers into system.slice.
	// There, many busy containers would leave the engine and the agent little CPU time.
	PodSlice     = "mainstay.slice"
	runtimeUnits = "run/systemd/system"
	// sliceWeight is systemd's default. So under full load, the host's services get as much CPU time as the Pods.
	sliceWeight = 100
)

// CreateSlice writes the unit file of PodSlice. The file lasts until the next boot. CreateSlice does not reload
// systemd, because a reload would take GPUs away from running containers.
func CreateSlice(ctx context.Context, root string) error {
	// With default dependencies, systemd would stop all containers as soon as a shutdown begins.
	unit := fmt.Sprintf("[Unit]\nDescription=Mainstay's Pods\nDefaultDependencies=no\n\n[Slice]\nCPUWeight=%d\n",
		sliceWeight)
	path := filepath.Join(root, runtimeUnits, PodSlice)
	if current, _ := os.ReadFile(path); string(current) != unit {
		if err := os.WriteFile(path, []byte(unit), 0o644); err != nil {
			return err
		}
	}
	out, err := exec.CommandContext(ctx, "systemctl", "show", "--property=DefaultDependencies", PodSlice).Output()
	if err != nil {
		return fmt.Errorf("systemctl show: %w", err)
	}
	if strings.TrimSpace(string(out)) != "DefaultDependencies=no" {
		return fmt.Errorf("systemd has not read %s: run `systemctl daemon-reload` and restart Mainstay", path)
	}
	return nil
}
