package docker

import (
	"context"
	"fmt"
	"os"

	"github.com/docker/docker/api/types/container"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/volume"
)

// DiskUse implements runtime.Engine. It looks at every file that the Pod has written, so it must not be called often.
func (sp *statsProvider) DiskUse(ctx context.Context, p *corev1.Pod) (runtime.DiskUse, error) {
	use := runtime.DiskUse{
		Containers: map[string]int64{},
		EmptyDirs:  map[string]int64{},
		Files:      map[uint64]runtime.Footprint{},
	}
	dir, err := sp.volumes.PodDir(string(p.UID))
	if err != nil {
		return use, err
	}
	for _, name := range volume.EmptyDirsOnDisk(p) {
		files, device, err := host.DirUsage(ctx, volume.EmptyDirPath(dir, name))
		if err != nil {
			return use, fmt.Errorf("measure volume %s of pod %s: %w", name, engine.PodName(p), err)
		}
		use.EmptyDirs[name] = files.Bytes
		use.Files[device] = use.Files[device].Plus(files)
	}
	list, err := sp.engine.List(ctx, engine.LabelUID+"="+string(p.UID))
	if err != nil {
		return use, err
	}
	for i := range list {
		id, ours := sp.engine.Identify(list[i].Labels)
		if !ours || id.Container == engine.SandboxName {
			continue
		}
		written, err := sp.addContainerUsage(ctx, &use, list[i].ID)
		if err != nil {
			return use, err
		}
		if engine.StateOf(string(list[i].State)) == runtime.Running {
			use.Containers[id.Container] = written
		}
	}
	return use, nil
}

// addContainerUsage adds a container's writable layer and logs to use, and returns their size in bytes.
func (sp *statsProvider) addContainerUsage(ctx context.Context, use *runtime.DiskUse, id string) (int64, error) {
	ctx, cancel := engine.WithTimeout(ctx, engine.ChangeTimeout, "measure container "+id)
	defer cancel()
	c, err := sp.engine.Inspect(ctx, id)
	if err != nil {
		return 0, engine.IgnoreNotFound(err)
	}
	layer, err := sp.layerUsage(ctx, c)
	if err != nil {
		return 0, engine.IgnoreNotFound(engine.CauseOr(ctx, err))
	}
	use.Layers = use.Layers.Plus(layer)
	logs, device := sp.logs.LogUsage(c)
	use.Files[device] = use.Files[device].Plus(logs)
	return layer.Bytes + logs.Bytes, nil
}

// layerUsage measures a container's writable layer. The engine is asked only if the layer is not an overlay, because
// the engine does not count inodes.
func (sp *statsProvider) layerUsage(ctx context.Context, c container.InspectResponse) (runtime.Footprint, error) {
	upper := c.GraphDriver.Data["UpperDir"]
	if upper == "" && c.State.Running { // engines with containerd's image store do not report UpperDir
		upper = host.WritableLayerDir(c.State.Pid)
	}
	if _, err := os.Stat(upper); err == nil {
		layer, _, err := host.DirUsage(ctx, upper)
		return layer, err
	}
	const withSize = true
	c, _, err := sp.engine.API().ContainerInspectWithRaw(ctx, c.ID, withSize)
	if err != nil || c.SizeRw == nil {
		return runtime.Footprint{}, err
	}
	return runtime.Footprint{Bytes: max(0, *c.SizeRw)}, nil // negative if the engine could not tell
}
