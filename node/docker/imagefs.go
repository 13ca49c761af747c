package docker

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/system"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// nodeDisks returns logs, the disk that holds container logs. If emptyDir volumes are on another disk, it also returns
// that disk.
func (sp *statsProvider) nodeDisks(logs runtime.Disk) []runtime.Disk {
	if scratch, err := host.DiskAt(sp.dataDir); err == nil && scratch.Device != logs.Device {
		return []runtime.Disk{logs, scratch}
	}
	return []runtime.Disk{logs}
}

// containerdPaths describes how a stand-alone containerd is set up on a host.
type containerdPaths struct {
	socket string
	config string // path of the configuration file
	root   string // root directory, unless the configuration file overrides it
}

var systemContainerd = containerdPaths{
	socket: "/run/containerd/containerd.sock",
	config: "/etc/containerd/config.toml",
	root:   "/var/lib/containerd",
}

// containerdImageDir returns the directory where containerd keeps images for the engine, or "" if the engine does not
// use containerd's image store. The engine does not report this directory. It is below the root of the host's
// containerd. If the engine runs a containerd of its own, it is below the engine's directory instead.
func containerdImageDir(info *system.Info, standalone containerdPaths) string {
	if !engine.UsesContainerdStore(info) {
		return ""
	}
	roots := []string{standalone.configuredRoot(), filepath.Join(info.DockerRootDir, "containerd", "daemon")}
	if info.Containerd != nil && strings.TrimPrefix(info.Containerd.Address, "/var") != standalone.socket {
		slices.Reverse(roots)
	}
	for _, root := range roots {
		dir := filepath.Join(root, engine.Snapshotter+"."+info.Driver)
		if _, err := os.Stat(dir); err == nil {
			return dir
		}
	}
	return ""
}

// configuredRoot returns the root directory that containerd's configuration sets, or the default. The setting comes
// before the first table of the file.
func (c containerdPaths) configuredRoot() string {
	config, _ := os.ReadFile(c.config) // the file is optional
	for line := range strings.Lines(string(config)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		if strings.HasPrefix(name, "[") {
			break
		}
		value, _, _ = strings.Cut(value, "#")
		if strings.TrimSpace(name) == "root" {
			return strings.Trim(strings.TrimSpace(value), `"'`)
		}
	}
	return c.root
}
