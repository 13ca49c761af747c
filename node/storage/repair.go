package storage

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/host"
)

// minRepairSpace is how much of the disk must be free for a repair. With less, the next writes would fail again.
const minRepairSpace = 64 << 20

// isAborted reports whether a mounted image has stopped accepting writes after an error. Newer kernels do not show that
// in the mount's flags, so it tries a write: to the times of the root directory, which no container sees.
func isAborted(dir string) bool {
	point := filepath.Join(dir, mountDir)
	var stat unix.Statfs_t
	if host.IsMountPoint(point) && unix.Statfs(point, &stat) == nil && stat.Flags&unix.ST_RDONLY != 0 {
		return true
	}
	return hasCounted(dir, "errors_count") && unix.Utimes(point, nil) != nil
}

// Repairable returns the volumes whose file systems have aborted, if their disk has room again.
func (s *Store) Repairable() (volumes []corev1.PersistentVolume) {
	disk, err := UsageAt(s.dir)
	if err != nil || disk.Bytes.Available < minRepairSpace {
		return nil
	}
	all, _ := s.List() // a volume that cannot be read is reported elsewhere
	return slices.DeleteFunc(all, func(pv corev1.PersistentVolume) bool {
		used, err := s.Usage(pv.Name)
		return err != nil || !used.Aborted
	})
}

// Repair checks an aborted volume, as a boot would, and mounts it again. No container may run with it. Its bind mounts
// below bindsDir are removed. If e2fsck needs a person's decision, the volume stays read-only.
func (s *Store) Repair(ctx context.Context, name, bindsDir string) error {
	dir, err := s.volumeDir(name)
	if err != nil {
		return err
	}
	defer s.locks.Lock(name)()
	if !isAborted(dir) {
		return nil
	}
	if err := unmountBinds(filepath.Join(dir, mountDir), bindsDir); err != nil {
		return err
	}
	if err := unmountAll(ctx, dir); err != nil {
		return errors.Join(err, remountAborted(dir))
	}
	image := filepath.Join(dir, imageFile)
	if err := fsck(context.WithoutCancel(ctx), image); err != nil { // an interrupted check could do more damage
		err = fmt.Errorf("%w: restore a backup, or scale its workload to 0 and run `e2fsck -f %s`", err, image)
		return errors.Join(err, mountImageWith(dir, unix.MS_RDONLY, mountOptions))
	}
	return mountImage(dir)
}

// remountAborted mounts an image that is still mounted elsewhere. The kernel demands the same mode as there, and only
// older ones count an aborted file system as read-only.
func remountAborted(dir string) error {
	if mountImage(dir) == nil {
		return nil
	}
	return mountImageWith(dir, unix.MS_RDONLY, mountOptions)
}

// unmountBinds removes the mounts below a directory that show parts of the file system at point.
func unmountBinds(point, below string) error {
	var volume unix.Stat_t
	if err := unix.Stat(point, &volume); err != nil {
		return fmt.Errorf("stat %s: %w", point, err)
	}
	binds, err := host.MountsBelow(below)
	for _, bind := range binds {
		var stat unix.Stat_t
		if unix.Stat(bind, &stat) == nil && stat.Dev == volume.Dev {
			err = errors.Join(err, unix.Unmount(bind, unix.MNT_DETACH))
		}
	}
	return err
}
