package docker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// statBlock is the unit in which stat counts the space that a file takes.
const statBlock = 512

// DiskUse implements runtime.Runtime. It looks at every file that the Pod has written, so it must not be called often.
func (r *Runtime) DiskUse(ctx context.Context, p *corev1.Pod) (runtime.DiskUse, error) {
	use := runtime.DiskUse{Containers: map[string]int64{}, EmptyDirs: map[string]int64{}}
	dir, err := r.podDir(string(p.UID))
	if err != nil {
		return use, err
	}
	for i := range p.Spec.Volumes {
		v := &p.Spec.Volumes[i]
		if v.EmptyDir == nil || v.EmptyDir.Medium == corev1.StorageMediumMemory {
			continue
		}
		if use.EmptyDirs[v.Name], err = sizeOf(ctx, filepath.Join(dir, volumesDir, v.Name)); err != nil {
			return use, fmt.Errorf("measure volume %s of pod %s: %w", v.Name, podName(p), err)
		}
	}
	list, err := r.list(ctx, labelUID+"="+string(p.UID))
	if err != nil {
		return use, err
	}
	for i := range list {
		id, ours := r.identify(list[i].Labels)
		if !ours || id.container == sandboxName || stateOf(string(list[i].State)) != runtime.Running {
			continue
		}
		if use.Containers[id.container], err = r.written(ctx, list[i].ID); err != nil {
			return use, err
		}
	}
	return use, nil
}

// written returns how much a container has written outside of volumes, with its logs.
func (r *Runtime) written(ctx context.Context, id string) (int64, error) {
	ctx, cancel := within(ctx, changeTimeout, "measure container "+id)
	defer cancel()
	const withSize = true
	c, _, err := r.cli().ContainerInspectWithRaw(ctx, id, withSize)
	if err != nil {
		return 0, ignoreGone(because(ctx, err))
	}
	var size int64
	if c.SizeRw != nil {
		size = max(0, *c.SizeRw) // negative if the engine could not tell
	}
	logs, err := filepath.Glob(c.LogPath + "*")
	for _, path := range logs {
		if info, err := os.Stat(path); err == nil && c.LogPath != "" {
			size += info.Size()
		}
	}
	return size, err
}

// sizeOf returns how much space the files in a directory take. It counts hard-linked files once, and stays on the
// directory's file system.
func sizeOf(ctx context.Context, dir string) (total int64, err error) {
	type inode struct{ device, number uint64 }
	counted := map[inode]bool{}
	var device uint64
	err = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil {
			err = context.Cause(ctx)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil // it was removed meanwhile, or never created
		}
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		stat := info.Sys().(*syscall.Stat_t)
		if path == dir {
			device = stat.Dev
		}
		if stat.Dev != device {
			if entry.IsDir() {
				return fs.SkipDir
			}
			return nil
		}
		if !entry.IsDir() && stat.Nlink > 1 {
			id := inode{stat.Dev, stat.Ino}
			if counted[id] {
				return nil
			}
			counted[id] = true
		}
		total += stat.Blocks * statBlock
		return nil
	})
	return total, err
}
