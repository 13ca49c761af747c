package docker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/api/types/system"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/object"
)

func (r *Runtime) engineInfo(ctx context.Context) (system.Info, error) {
	ctx, cancel := within(ctx, readTimeout, "docker info")
	defer cancel()
	engine, err := r.cli().Info(ctx)
	if err != nil {
		return system.Info{}, fmt.Errorf("docker info: %w", because(ctx, err))
	}
	return engine, nil
}

// Info implements runtime.Runtime.
func (r *Runtime) Info(ctx context.Context) (runtime.Info, error) {
	engine, err := r.engineInfo(ctx)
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
	addDevices(info.Capacity, r.config.Root)
	own, err := diskAt(engine.DockerRootDir)
	if err != nil {
		return runtime.Info{}, fmt.Errorf("size of the engine's disk at %s: %w", engine.DockerRootDir, err)
	}
	images := own // the disk with images and writable layers
	if dir := imageStore(&engine, systemContainerd); dir != "" {
		if images, err = diskAt(dir); err != nil {
			return runtime.Info{}, fmt.Errorf("size of the disk with images at %s: %w", dir, err)
		}
	}
	info.Capacity[corev1.ResourceEphemeralStorage] = *resource.NewQuantity(int64(images.Space.All), resource.BinarySI)
	info.Room = room(images, r.nodeDisks(own))
	r.facts.Store(&engineFacts{root: engine.DockerRootDir, logDriver: engine.LoggingDriver})
	for _, dir := range []string{r.VolumesDir(), r.config.DataDir} { // the first one exists if there are volumes
		if volumes, err := diskAt(dir); err == nil && volumes.Space.All >= 1<<30 {
			whole := volumes.Space.All >> 30 << 30 // round down to GiB: easier to read, and the rest fits no volume
			info.Capacity[object.VolumesDisk] = *resource.NewQuantity(int64(whole), resource.BinarySI)
			break
		}
	}
	return info, nil
}

// Images implements runtime.Runtime. It sets no timeout of its own: engines with containerd's image store take one to
// five seconds.
func (r *Runtime) Images(ctx context.Context) ([]corev1.ContainerImage, error) {
	begun := time.Now()
	list, err := r.cli().ImageList(ctx, image.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list images: %w", because(ctx, err))
	}
	r.forgetMissing(list, begun)
	var images []corev1.ContainerImage
	for _, i := range list {
		names := slices.DeleteFunc(slices.Concat(i.RepoDigests, i.RepoTags), func(name string) bool {
			return name == "<none>:<none>" || name == "<none>@<none>" || strings.HasPrefix(name, pauseRepository)
		})
		if len(names) > 0 {
			images = append(images, corev1.ContainerImage{Names: names, SizeBytes: i.Size})
		}
	}
	return images, nil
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
