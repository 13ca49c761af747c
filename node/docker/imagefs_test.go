package docker

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/docker/docker/api/types/system"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
)

func TestImageStoreIsFound(t *testing.T) {
	dir := t.TempDir()
	host := containerdPaths{
		socket: "/run/containerd/containerd.sock",
		config: filepath.Join(dir, "config.toml"),
		root:   filepath.Join(dir, "usual"),
	}
	moved := "version = 2\nroot = '" + dir + "/moved' # new disk\n[grpc]\nroot = 'no'\n"
	const engines = "/var/run/docker/containerd/containerd.sock"
	const plugin = engine.Snapshotter + ".overlayfs"
	for _, root := range []string{"usual", "moved", "engine/containerd/daemon"} {
		check(t, os.MkdirAll(filepath.Join(dir, root, plugin), dirMode))
	}
	for name, tc := range map[string]struct{ driver, socket, config, want string }{
		"the engine's own store":  {driver: "Backing Filesystem"},
		"the host's containerd":   {driver: "driver-type", socket: host.socket, want: "usual"},
		"one that was moved":      {driver: "driver-type", socket: host.socket, config: moved, want: "moved"},
		"the engine's containerd": {driver: "driver-type", socket: engines, want: "engine/containerd/daemon"},
		"an unknown containerd":   {driver: "driver-type", want: "usual"},
	} {
		check(t, os.WriteFile(host.config, []byte(tc.config), fileMode))
		engine := &system.Info{
			DockerRootDir: filepath.Join(dir, "engine"),
			Driver:        "overlayfs",
			DriverStatus:  [][2]string{{tc.driver, engine.Snapshotter}},
		}
		if tc.socket != "" {
			engine.Containerd = &system.ContainerdInfo{Address: tc.socket}
		}
		want := ""
		if tc.want != "" {
			want = filepath.Join(dir, tc.want, plugin)
		}
		if got := containerdImageDir(engine, host); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}
