package docker

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/object"
)

// emptyDir creates the directory of an emptyDir volume, or mounts a file system in memory if its medium says so. An
// existing directory keeps the mode that containers gave it, so a new one must appear with the right mode.
func (v volumes) emptyDir(name string, e *corev1.EmptyDirVolumeSource) (string, error) {
	path := filepath.Join(v.dir, volumesDir, name)
	huge := object.IsHugePages(e.Medium)
	inMemory := e.Medium == corev1.StorageMediumMemory || huge
	if _, err := os.Stat(path); err == nil && (!inMemory || isMountPoint(path)) {
		return path, nil
	}
	group, mode := -1, os.FileMode(publicDirMode)
	if security := v.pod.Spec.SecurityContext; security != nil && security.FSGroup != nil {
		group, mode = int(*security.FSGroup), publicDirMode|os.ModeSetgid
	}
	if huge {
		return path, v.mountHugePages(path, group, e)
	}
	if inMemory {
		return path, mountMemory(path, group, e.SizeLimit)
	}
	next := path + ".new" // a volume's name has no dot
	if err := os.MkdirAll(next, dirMode); err != nil {
		return "", err
	}
	if err := errors.Join(os.Chown(next, -1, group), os.Chmod(next, mode)); err != nil {
		return "", err
	}
	return path, os.Rename(next, path)
}

// mountMemory mounts a tmpfs that all users may write to. Unless group is negative, files in it belong to that group.
func mountMemory(path string, group int, limit *resource.Quantity) error {
	if err := os.MkdirAll(path, dirMode); err != nil {
		return err
	}
	options := "mode=0777"
	if group >= 0 {
		options = fmt.Sprintf("mode=2777,gid=%d", group)
	}
	if limit != nil && !limit.IsZero() {
		options += fmt.Sprintf(",size=%d", limit.Value())
	}
	if err := syscall.Mount("tmpfs", path, "tmpfs", syscall.MS_NOSUID|syscall.MS_NODEV, options); err != nil {
		return fmt.Errorf("mount tmpfs on %s: %w", path, err)
	}
	return nil
}
