package volume

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/node/host"
)

// emptyDir creates the directory of an emptyDir volume, or mounts a tmpfs or hugetlbfs if its medium requires one. An
// existing directory is left as it is, because containers may have changed its mode. A new directory is therefore
// prepared under a temporary name, so that it never appears with the wrong mode.
func (v Pod) emptyDir(name string, e *corev1.EmptyDirVolumeSource) (string, error) {
	path := filepath.Join(v.dir, volumesDir, name)
	huge := podspec.IsHugePages(e.Medium)
	inMemory := e.Medium == corev1.StorageMediumMemory || huge
	if _, err := os.Stat(path); err == nil && (!inMemory || host.IsMountPoint(path)) {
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
		return path, mountTmpfs(path, group, e.SizeLimit)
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

// mountTmpfs mounts a tmpfs that all users may write to, with the sticky bit as in Kubernetes. Unless group is
// negative, files in it belong to that group.
func mountTmpfs(path string, group int, limit *resource.Quantity) error {
	if err := os.MkdirAll(path, dirMode); err != nil {
		return err
	}
	options := "mode=1777"
	if group >= 0 {
		options = fmt.Sprintf("mode=3777,gid=%d", group)
	}
	if limit != nil && !limit.IsZero() {
		options += fmt.Sprintf(",size=%d", limit.Value())
	}
	if err := syscall.Mount("tmpfs", path, "tmpfs", syscall.MS_NOSUID|syscall.MS_NODEV, options); err != nil {
		return fmt.Errorf("mount tmpfs on %s: %w", path, err)
	}
	return nil
}

// mountHugePages mounts a hugetlbfs for an emptyDir. Its permissions are the same as mountTmpfs's.
func (v Pod) mountHugePages(path string, group int, e *corev1.EmptyDirVolumeSource) error {
	size, err := podspec.MediumPageSize(&v.pod.Spec, e.Medium)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(path, dirMode); err != nil {
		return err
	}
	options := fmt.Sprintf("mode=0777,pagesize=%d", size)
	if group >= 0 {
		options += fmt.Sprintf(",gid=%d", group)
	}
	if e.SizeLimit != nil && !e.SizeLimit.IsZero() {
		options += fmt.Sprintf(",size=%d", e.SizeLimit.Value())
	}
	if err := syscall.Mount("nodev", path, "hugetlbfs", syscall.MS_NOSUID|syscall.MS_NODEV, options); err != nil {
		return fmt.Errorf("mount %s on %s: %w", podspec.HugePages(size), path, err)
	}
	if group >= 0 { // hugetlbfs drops the setgid bit from its mode option
		return os.Chmod(path, publicDirMode|os.ModeSetgid)
	}
	return nil
}

// EmptyDirsOnDisk returns the names of a Pod's emptyDir volumes that are not backed by memory.
func EmptyDirsOnDisk(p *corev1.Pod) (names []string) {
	for i := range p.Spec.Volumes {
		if v := &p.Spec.Volumes[i]; v.EmptyDir != nil && v.EmptyDir.Medium == corev1.StorageMediumDefault {
			names = append(names, v.Name)
		}
	}
	return names
}

// RemoveEmptyDirs deletes a Pod's emptyDir volumes that are on disk.
func (m *Manager) RemoveEmptyDirs(p *corev1.Pod) error {
	dir, err := m.PodDir(string(p.UID))
	if err != nil {
		return err
	}
	var errs []error
	for _, name := range EmptyDirsOnDisk(p) {
		if err := host.UnmountAndRemove(filepath.Join(dir, volumesDir, name)); err != nil {
			errs = append(errs, fmt.Errorf("remove volume %s of pod %s: %w", name, p.Namespace+"/"+p.Name, err))
		}
	}
	return errors.Join(errs...)
}

// EmptyDirPath returns the directory of an emptyDir volume.
func EmptyDirPath(podDir, name string) string { return filepath.Join(podDir, volumesDir, name) }
