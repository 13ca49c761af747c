package docker

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/volume"
)

// statsProvider reports the capacity of the node, and the resource usage of the node and its Pods.
type statsProvider struct {
	engine   *engine
	volumes  *volume.Manager
	logs     *logReader
	defaults *containerDefaults
	meter    *usage.Meter
	dataDir  string
	root     string // see Config.Root
}

// Conntrack implements runtime.Engine.
func (sp *statsProvider) Conntrack() runtime.Share { return host.Conntrack() }

// Info implements runtime.Engine.
func (sp *statsProvider) Info(ctx context.Context) (runtime.Info, error) {
	engine, err := sp.engine.info(ctx)
	if err != nil {
		return runtime.Info{}, err
	}
	info := runtime.Info{
		Engine:          "docker://" + engine.ServerVersion,
		OperatingSystem: engine.OperatingSystem,
		Architecture:    goArch(engine.Architecture),
		KernelVersion:   engine.KernelVersion,
		LiveRestore:     engine.LiveRestoreEnabled,
		Runtimes:        slices.Sorted(maps.Keys(engine.Runtimes)),
		Capacity: corev1.ResourceList{
			corev1.ResourceCPU:    *resource.NewQuantity(int64(engine.NCPU), resource.DecimalSI),
			corev1.ResourceMemory: *resource.NewQuantity(engine.MemTotal, resource.BinarySI),
		},
	}
	info.ReservedOverhead = host.ReservedMemory(engine.MemTotal)
	if err := sp.defaults.useSlice(ctx, sp.root, &engine); err != nil {
		sp.engine.log.Warn("cannot create the systemd slice for Pods; Pods compete with host services for CPU",
			"err", err)
	}
	host.AddDevices(info.Capacity, sp.root)
	engineDisk, err := host.DiskAt(engine.DockerRootDir)
	if err != nil {
		return runtime.Info{}, fmt.Errorf("size of the engine's disk at %s: %w", engine.DockerRootDir, err)
	}
	images := engineDisk // the disk with images and writable layers
	imageDir := containerdImageDir(&engine, systemContainerd)
	if imageDir != "" {
		if images, err = host.DiskAt(imageDir); err != nil {
			return runtime.Info{}, fmt.Errorf("size of the image filesystem at %s: %w", imageDir, err)
		}
	}
	info.Capacity[corev1.ResourceEphemeralStorage] = *resource.NewQuantity(int64(images.Space.Total), resource.BinarySI)
	info.Available = host.Available(images, sp.nodeDisks(engineDisk))
	sp.engine.settings.Store(&engineSettings{
		root:               engine.DockerRootDir,
		imageDir:           cmp.Or(imageDir, engine.DockerRootDir),
		logDriver:          engine.LoggingDriver,
		hasContainerdStore: usesContainerdStore(&engine),
		hasSELinux:         usesSELinux(&engine),
		addressPool:        firstAddressPool(&engine),
	})
	for _, dir := range []string{sp.volumes.LocalDir(), sp.dataDir} { // LocalDir exists if there are volumes
		if volumes, err := host.DiskAt(dir); err == nil && volumes.Space.Total >= 1<<30 {
			rounded := volumes.Space.Total >> 30 << 30 // round down to whole GiB, which is easier to read
			info.Capacity[provision.VolumesDisk] = *resource.NewQuantity(int64(rounded), resource.BinarySI)
			break
		}
	}
	return info, nil
}

// Available implements runtime.Engine.
func (sp *statsProvider) Available() runtime.Availability {
	settings := sp.engine.settings.Load()
	if settings == nil {
		return runtime.Availability{}
	}
	images, _ := host.DiskAt(settings.imageDir) // a zero Disk counts as not measured
	logs, _ := host.DiskAt(settings.root)
	return host.Available(images, sp.nodeDisks(logs))
}

// goArch translates an architecture from uname's name to Go's.
func goArch(machine string) string {
	switch machine {
	case "x86_64":
		return "amd64"
	case "aarch64":
		return "arm64"
	default:
		return machine
	}
}

// ContainerUsage implements runtime.Meter. Only the first call for a container involves the engine.
func (sp *statsProvider) ContainerUsage(ctx context.Context, id string) (usage.Sample, error) {
	return sp.meter.Container(id, func() (int, error) {
		c, err := sp.engine.inspect(ctx, id)
		if err != nil {
			return 0, err
		}
		return c.State.Pid, nil
	})
}

// HasExited implements runtime.Engine.
func (sp *statsProvider) HasExited(c runtime.Container) bool {
	return c.PID > 0 && host.HasExited(c.PID)
}

// NodeUsage implements runtime.Meter.
func (sp *statsProvider) NodeUsage() (usage.Sample, error) { return sp.meter.Node() }

// VolumeUsage implements runtime.Meter.
func (sp *statsProvider) VolumeUsage(ctx context.Context) []usage.Volume {
	return sp.volumes.Usage(ctx)
}
