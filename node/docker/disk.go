package docker

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/docker/docker/api/types/system"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// engineFacts holds settings of the engine, as of the last call of Info.
type engineFacts struct {
	root      string // its data directory
	logDriver string // the default
}

// diskAt measures the file system that holds a path.
func diskAt(path string) (runtime.Disk, error) {
	var at syscall.Statfs_t
	var file syscall.Stat_t
	err := cmp.Or(syscall.Statfs(path, &at), syscall.Stat(path, &file))
	return runtime.Disk{
		Device: file.Dev,
		Space:  runtime.Share{Free: at.Bavail * uint64(at.Bsize), All: at.Blocks * uint64(at.Bsize)},
		Inodes: runtime.Share{Free: at.Ffree, All: at.Files},
	}, err
}

// nodeDisks returns the disks with logs and with emptyDir volumes, given the former.
func (r *Runtime) nodeDisks(logs runtime.Disk) []runtime.Disk {
	if scratch, err := diskAt(r.config.DataDir); err == nil && scratch.Device != logs.Device {
		return []runtime.Disk{logs, scratch}
	}
	return []runtime.Disk{logs}
}

// containerd describes how a stand-alone containerd is set up on a host.
type containerd struct {
	socket string
	config string // file
	root   string // directory, unless config overrides it
}

var systemContainerd = containerd{
	socket: "/run/containerd/containerd.sock",
	config: "/etc/containerd/config.toml",
	root:   "/var/lib/containerd",
}

// snapshotter is the type of the containerd plugins that store images and containers' writable layers.
const snapshotter = "io.containerd.snapshotter.v1"

// imageStore returns the directory where containerd keeps images for the engine, or "" if the engine keeps them itself,
// below its own directory. The engine does not report where containerd keeps them. It is below the root of the host's
// containerd or, if the engine runs a containerd of its own, below the engine's directory.
func imageStore(engine *system.Info, host containerd) string {
	if !slices.Contains(engine.DriverStatus, [2]string{"driver-type", snapshotter}) {
		return ""
	}
	roots := []string{host.configuredRoot(), filepath.Join(engine.DockerRootDir, "containerd", "daemon")}
	if engine.Containerd != nil && strings.TrimPrefix(engine.Containerd.Address, "/var") != host.socket {
		slices.Reverse(roots)
	}
	for _, root := range roots {
		dir := filepath.Join(root, snapshotter+"."+engine.Driver)
		if _, err := os.Stat(dir); err == nil {
			return dir
		}
	}
	return ""
}

// configuredRoot returns the root directory that containerd's configuration sets, or the default. The setting comes
// before the first table of the file.
func (c containerd) configuredRoot() string {
	for line := range strings.Lines(read(c.config)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		if strings.HasPrefix(name, "[") {
			break
		}
		if value, _, _ = strings.Cut(value, "#"); strings.TrimSpace(name) == "root" {
			return strings.Trim(strings.TrimSpace(value), `"'`)
		}
	}
	return c.root
}
