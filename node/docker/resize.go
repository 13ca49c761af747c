package docker

import (
	"context"
	"fmt"
	"strings"

	"github.com/docker/docker/api/types/container"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// A resized container's labels still hold its original size, because labels are immutable. A container can be renamed,
// so the new size is appended to its name: ms_…_0_resized_250m_1_64Mi_none has a CPU request and limit, and a memory
// request and limit. This distinguishes a resize from a manual change, even after the agent's data directory is lost.

// parseSizeSuffix returns the size at the end of a container's name. ok is false if the container was never resized.
func parseSizeSuffix(name string, labels map[string]string) (size corev1.ResourceRequirements, ok bool) {
	_, suffix, _ := engine.ParseName(name, labels)
	suffix, ok = strings.CutPrefix(suffix, engine.ResizedMark)
	parts := strings.Split(suffix, "_")
	if !ok || len(parts) != 2*len(podspec.ResizableResources()) {
		return size, false
	}
	lists := []corev1.ResourceList{{}, {}}
	for i, part := range parts {
		if part == engine.NoAmount {
			continue
		}
		amount, err := podspec.ParseQuantity(part)
		if err != nil {
			return size, false
		}
		lists[i%2][podspec.ResizableResources()[i/2]] = amount
	}
	return corev1.ResourceRequirements{Requests: lists[0], Limits: lists[1]}, true
}

// Resize implements runtime.Engine. If the agent dies between the update and the renaming, the container still counts
// as having its old size, and is resized again after the agent restarts.
func (cm *containerManager) Resize(ctx context.Context, id string, c *corev1.Container) error {
	defer cm.engine.Cache.Invalidate(id)
	if err := cm.resize(ctx, id, c); err != nil {
		return fmt.Errorf("resize container %s: %w", c.Name, err)
	}
	return nil
}

func (cm *containerManager) resize(ctx context.Context, id string, c *corev1.Container) error {
	current, err := cm.engine.Inspect(ctx, id)
	if err != nil {
		return engine.IgnoreNotFound(err)
	}
	group := host.FindCgroup(cm.root, current.ID, current.State.Pid)
	if err := host.CheckMemoryLimit(group, c.Resources.Limits.Memory().Value()); err != nil {
		return err
	}
	if err := cm.restoreLimits(ctx, id, c); err != nil {
		return err
	}
	last, _, _ := engine.ParseName(current.Name, current.Config.Labels)
	name := engine.NameFromLabels(current.Config.Labels) + last.Suffix() + engine.SizeSuffix(c.Resources)
	if current.Name == "/"+name {
		return nil
	}
	return engine.IgnoreNotFound(cm.engine.SetGeneratedName(ctx, id, name))
}

// describeLimits sets the fields of d that depend on the container's size. spec is the spec from the container's
// labels.
func describeLimits(d *runtime.Container, c *container.InspectResponse, spec *corev1.Container) {
	labels := c.Config.Labels
	if size, resized := parseSizeSuffix(c.Name, labels); resized {
		spec = podspec.WithSize(spec, size)
		d.SpecHash = runtime.ContainerHash(spec)
	}
	d.Drifted = limitsDrifted(c, spec)
	if labels[labelOwnKernel] == "" {
		d.Resources = &spec.Resources
	}
}

// withCurrentSizes returns the Pod with the current sizes of its newest container instances. It returns p.Pod itself
// unless the Pod was resized.
func withCurrentSizes(p *runtime.Pod) *corev1.Pod {
	pod := p.Pod
	for _, attempt := range p.Containers { // oldest first
		spec := engine.ContainerOf(pod, attempt.Name)
		if spec == nil || attempt.Resources == nil ||
			len(podspec.ResizedResources(spec.Resources, *attempt.Resources)) == 0 {
			continue
		}
		pod = pod.DeepCopy()
		*engine.ContainerOf(pod, attempt.Name) = *podspec.WithSize(spec, *attempt.Resources)
	}
	return pod
}
