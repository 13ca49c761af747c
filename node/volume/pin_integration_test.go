//go:build integration

package volume

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// shareAt is an engine that mounts every volume at one directory.
type shareAt struct {
	Drivers
	dir string
}

func (s shareAt) DataDir(context.Context, *corev1.PersistentVolume) (string, error) {
	if !host.IsMountPoint(s.dir) {
		return "", nil
	}
	return s.dir, nil
}

func TestOpenShareOutlastsTheEnginesMount(t *testing.T) {
	root := t.TempDir()
	t.Cleanup(func() { check(t, host.UnmountBelow(root)) })
	share := filepath.Join(root, "share")
	check(t, errors.Join(os.Mkdir(share, dirMode), syscall.Mount("tmpfs", share, "tmpfs", 0, "")))
	check(t, os.WriteFile(filepath.Join(share, "f"), nil, fileMode))
	config := Config{DataDir: filepath.Join(root, "node"), Drivers: shareAt{dir: share}}
	data, pv := NewManager(config).Data(), &corev1.PersistentVolume{}
	pv.Spec.NFS = &corev1.NFSVolumeSource{}

	dir, _, err := data.OpenVolume(t.Context(), pv)
	check(t, err)
	check(t, errors.Join(syscall.Unmount(share, 0), data.DiscardStaged(t.Context(), nil)))
	_, err = os.Stat(filepath.Join(dir, "f"))
	check(t, err)
	if err := os.Remove(filepath.Join(dir, "f")); !errors.Is(err, syscall.EROFS) {
		t.Errorf("delete a file of the share: %v, want %v", err, syscall.EROFS)
	}
	if _, _, err := data.OpenVolume(t.Context(), pv); !errors.Is(err, runtime.ErrNoData) {
		t.Errorf("open a share that is not mounted: %v, want %v", err, runtime.ErrNoData)
	}

	check(t, NewManager(config).UnmountAll(t.Context())) // the cleanup after the agent was killed
	if points, err := host.MountsBelow(root); len(points) > 0 || err != nil {
		t.Errorf("still mounted: %q (%v)", points, err)
	}
}
