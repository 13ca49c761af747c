//go:build integration

package docker

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/docker/docker/api/types/mount"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// smallDisk returns a directory on a small file system, and a function that fills it. Until free is called, no file can
// be created there or written to.
func smallDisk(t *testing.T) (dir string, fill func() (free func())) {
	t.Helper()
	dir = t.TempDir()
	check(t, syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=64k,nr_inodes=64"))
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	return dir, func() func() {
		filling, err := os.MkdirTemp(dir, "filling")
		check(t, err)
		for i := 0; err == nil; i++ { // until there is no space left
			err = os.WriteFile(filepath.Join(filling, fmt.Sprint(i)), make([]byte, 4096), 0o600)
		}
		err = nil
		for i := 0; err == nil; i++ { // until there are no inodes left either
			err = os.WriteFile(filepath.Join(filling, fmt.Sprint("empty", i)), nil, 0o600)
		}
		if !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("fill the disk: %v", err)
		}
		return func() { check(t, os.RemoveAll(filling)) }
	}
}

// On a full disk, new containers have to wait, and none starts with an empty file. A container whose files exist can
// restart.
func TestEtcFilesOnFullDisk(t *testing.T) {
	dir, fill := smallDisk(t)
	r := newOfflineRuntime(t, dir)
	p := pod("files", "sleep", "600")
	sandbox := runtime.Sandbox{IP: netip.MustParseAddr("10.244.3.7")}
	prepare := func(attempt int) (map[string]string, error) {
		config := runtime.ContainerConfig{Pod: p, Container: &p.Spec.Containers[0], Attempt: attempt}
		mounts, err := r.mounter.prepareMounts(t.Context(), sandbox, config)
		return contents(t, mounts.all), err
	}

	podDir, err := r.volumes.PodDir(string(p.UID))
	check(t, err)
	check(t, os.MkdirAll(podDir, dirMode))
	check(t, os.WriteFile(filepath.Join(podDir, hostsFile), nil, fileMode)) // early agents could leave an empty file
	free := fill()
	if got, err := prepare(0); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("on a full disk a container gets %v (%v)", got, err)
	}
	free()
	first, err := prepare(0)
	hasHosts := strings.Contains(first[hostsPath], "10.244.3.7\tfiles\n")
	hasResolv := strings.Contains(first[resolvPath], "nameserver 10.244.3.1\n")
	if err != nil || !hasHosts || !hasResolv {
		t.Errorf("with free space, a container gets %v (%v)", first, err)
	}

	free = fill()
	r.settings.DNS = netip.MustParseAddr("10.96.0.10") // would be added to a new resolv.conf
	again, err := prepare(1)
	if err != nil || again[hostsPath] != first[hostsPath] || again[resolvPath] != first[resolvPath] {
		t.Errorf("a container that restarts on a full disk gets %v (%v), want %v as before", again, err, first)
	}
	check(t, r.etc.removeFilesOf(p))
	fill()
	if got, err := prepare(2); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("in another sandbox a container gets %v (%v)", got, err)
	}
	free()
}

// contents returns the content of each mounted file by its path in the container.
func contents(t *testing.T, mounts []mount.Mount) map[string]string {
	t.Helper()
	all := map[string]string{}
	for _, m := range mounts {
		content, err := os.ReadFile(m.Source)
		check(t, err)
		all[m.Target] = string(content)
	}
	return all
}
