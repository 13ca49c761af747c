//go:build integration

package docker

import (
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/docker/docker/api/types/system"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

func TestHostResourcesAreMeasured(t *testing.T) {
	here, err := host.DiskAt(t.TempDir())
	check(t, err)
	got := host.Available(here, nil)
	for name, share := range map[string]runtime.Share{
		"memory":      got.Memory,
		"disk":        got.ImageFS.Space,
		"PIDs":        got.PIDs,
		"connections": got.Conntrack,
	} {
		if share.Total == 0 || share.Free > share.Total {
			t.Errorf("%s: %+v", name, share)
		}
	}
}

// engineWithImageStore returns the answer to /info of an engine that runs its own containerd and keeps images there, on
// a small disk.
func engineWithImageStore(t *testing.T) system.Info {
	t.Helper()
	root := t.TempDir()
	images := filepath.Join(root, "containerd", "daemon", engine.Snapshotter+".overlayfs")
	check(t, os.MkdirAll(images, dirMode))
	check(t, syscall.Mount("tmpfs", images, "tmpfs", 0, "size=1m"))
	t.Cleanup(func() { _ = syscall.Unmount(images, syscall.MNT_DETACH) })
	check(t, os.WriteFile(filepath.Join(images, "layer"), make([]byte, 900<<10), fileMode))
	return system.Info{
		ServerVersion: "29.0.0",
		Architecture:  "x86_64",
		NCPU:          2,
		MemTotal:      4 << 30,
		DockerRootDir: root,
		Driver:        "overlayfs",
		DriverStatus:  [][2]string{{"driver-type", engine.Snapshotter}},
		Containerd:    &system.ContainerdInfo{Address: "/var/run/docker/containerd/containerd.sock"},
	}
}

func TestInfoReportsImageFS(t *testing.T) {
	answered := engineWithImageStore(t)
	engine := http.NewServeMux()
	engine.HandleFunc("GET /info", func(w http.ResponseWriter, _ *http.Request) { respondJSON(w, answered) })
	info, err := stubEngine(t, newestAPI, engine).Info(t.Context())
	check(t, err)
	if disk := info.Available.ImageFS.Space; disk.Total != 1<<20 || disk.Free > 200<<10 {
		t.Errorf("room on disk: %+v, want that of the disk with images", disk)
	}
	if size := info.Capacity.StorageEphemeral().Value(); size != 1<<20 {
		t.Errorf("containers can write %d bytes, want the size of the disk with images", size)
	}
}
