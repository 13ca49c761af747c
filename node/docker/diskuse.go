package docker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/docker/docker/api/types/container"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// statBlock is the unit in which stat counts the space that a file takes.
const statBlock = 512

// DiskUse implements runtime.Runtime. It looks at every file that the Pod has written, so it must not be called often.
func (r *Runtime) DiskUse(ctx context.Context, p *corev1.Pod) (runtime.DiskUse, error) {
	use := runtime.DiskUse{
		Containers: map[string]int64{},
		EmptyDirs:  map[string]int64{},
		Files:      map[uint64]runtime.Footprint{},
	}
	dir, err := r.podDir(string(p.UID))
	if err != nil {
		return use, err
	}
	for _, name := range emptyDirsOnDisk(p) {
		files, device, err := sizeOf(ctx, filepath.Join(dir, volumesDir, name))
		if err != nil {
			return use, fmt.Errorf("measure volume %s of pod %s: %w", name, podName(p), err)
		}
		use.EmptyDirs[name] = files.Bytes
		use.Files[device] = use.Files[device].Plus(files)
	}
	list, err := r.list(ctx, labelUID+"="+string(p.UID))
	if err != nil {
		return use, err
	}
	for i := range list {
		id, ours := r.identify(list[i].Labels)
		if !ours || id.container == sandboxName {
			continue
		}
		written, err := r.addWritten(ctx, &use, list[i].ID)
		if err != nil {
			return use, err
		}
		if stateOf(string(list[i].State)) == runtime.Running {
			use.Containers[id.container] = written
		}
	}
	return use, nil
}

// emptyDirsOnDisk returns the names of a Pod's emptyDir volumes that are not backed by memory.
func emptyDirsOnDisk(p *corev1.Pod) (names []string) {
	for i := range p.Spec.Volumes {
		if v := &p.Spec.Volumes[i]; v.EmptyDir != nil && v.EmptyDir.Medium == corev1.StorageMediumDefault {
			names = append(names, v.Name)
		}
	}
	return names
}

// addWritten adds a container's writable layer and logs to use, and returns their size in bytes.
func (r *Runtime) addWritten(ctx context.Context, use *runtime.DiskUse, id string) (int64, error) {
	ctx, cancel := within(ctx, changeTimeout, "measure container "+id)
	defer cancel()
	c, err := r.inspect(ctx, id)
	if err != nil {
		return 0, ignoreGone(err)
	}
	layer, err := r.layerOf(ctx, c)
	if err != nil {
		return 0, ignoreGone(because(ctx, err))
	}
	use.Layers = use.Layers.Plus(layer)
	logs, device := r.logsOf(c)
	use.Files[device] = use.Files[device].Plus(logs)
	return layer.Bytes + logs.Bytes, nil
}

// layerOf measures a container's writable layer. The engine is asked only if the layer is not an overlay, because it
// does not count inodes.
func (r *Runtime) layerOf(ctx context.Context, c container.InspectResponse) (runtime.Footprint, error) {
	upper := c.GraphDriver.Data["UpperDir"]
	if upper == "" && c.State.Running { // engines with containerd's image store do not report it
		upper = upperDir(read(fmt.Sprintf("/proc/%d/mountinfo", c.State.Pid)))
	}
	if _, err := os.Stat(upper); err == nil {
		layer, _, err := sizeOf(ctx, upper)
		return layer, err
	}
	const withSize = true
	c, _, err := r.cli().ContainerInspectWithRaw(ctx, c.ID, withSize)
	if err != nil || c.SizeRw == nil {
		return runtime.Footprint{}, err
	}
	return runtime.Footprint{Bytes: max(0, *c.SizeRw)}, nil // negative if the engine could not tell
}

// upperDir returns the writable directory of the overlay at the root of a mount table, "" if there is none.
func upperDir(mountinfo string) string {
	for line := range strings.Lines(mountinfo) {
		const pointField = 4
		if fields := strings.Fields(line); len(fields) > pointField && fields[pointField] == "/" {
			_, dir, _ := strings.Cut(fields[len(fields)-1], ",upperdir=")
			dir, _, _ = strings.Cut(dir, ",")
			return mountEscapes.Replace(dir)
		}
	}
	return ""
}

// logsOf measures a container's log files, and returns the device that they are on.
func (r *Runtime) logsOf(c container.InspectResponse) (logs runtime.Footprint, device uint64) {
	path := c.LogPath
	if facts := r.facts.Load(); path == "" && facts != nil { // the local driver does not report its files
		path = filepath.Join(facts.root, "containers", c.ID, "local-logs", "container.log")
	}
	if path == "" {
		return logs, 0
	}
	files, _ := os.ReadDir(filepath.Dir(path)) // the directory is missing until the container has started
	for _, file := range files {
		if info, err := file.Info(); err == nil && strings.HasPrefix(file.Name(), filepath.Base(path)) {
			logs = logs.Plus(runtime.Footprint{Bytes: info.Size(), Inodes: 1})
			device = info.Sys().(*syscall.Stat_t).Dev
		}
	}
	return logs, device
}

// sizeOf measures the files in a directory, and returns the device that they are on. It counts hard-linked files once,
// and stays on the directory's file system.
func sizeOf(ctx context.Context, dir string) (total runtime.Footprint, device uint64, err error) {
	type inode struct{ device, number uint64 }
	counted := map[inode]bool{}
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
		total = total.Plus(runtime.Footprint{Bytes: stat.Blocks * statBlock, Inodes: 1})
		return nil
	})
	return total, device, err
}
