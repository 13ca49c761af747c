package docker

import (
	"context"
	"fmt"
	"strings"

	"github.com/docker/docker/api/types/container"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/object"
)

// A resized container's labels still hold its first size, because labels cannot change. Its name can, so the new size
// is appended to it: ms_…_0_resized_250m_1_64Mi_none has a cpu request and limit, and a memory request and limit. This
// tells a resize from a change by hand, even after the agent's data directory is lost.

const (
	resizedMark = "_resized_"
	noAmount    = "none"
)

// sizeSuffix returns the end of the name of a container that was resized to r.
func sizeSuffix(r corev1.ResourceRequirements) string {
	var parts []string
	for _, name := range object.Resizable() {
		for _, list := range []corev1.ResourceList{r.Requests, r.Limits} {
			if amount, set := list[name]; set {
				parts = append(parts, amount.String())
			} else {
				parts = append(parts, noAmount)
			}
		}
	}
	return resizedMark + strings.Join(parts, "_")
}

// sizeInName returns the size at the end of a container's name. ok is false if the container was never resized.
func sizeInName(name string, labels map[string]string) (size corev1.ResourceRequirements, ok bool) {
	suffix, ok := strings.CutPrefix(name, "/"+nameByLabels(labels)+resizedMark)
	parts := strings.Split(suffix, "_")
	if !ok || len(parts) != 2*len(object.Resizable()) {
		return size, false
	}
	lists := []corev1.ResourceList{{}, {}}
	for i, part := range parts {
		if part == noAmount {
			continue
		}
		amount, err := object.ParseQuantity(part)
		if err != nil {
			return size, false
		}
		lists[i%2][object.Resizable()[i/2]] = amount
	}
	return corev1.ResourceRequirements{Requests: lists[0], Limits: lists[1]}, true
}

// Resize implements runtime.Runtime. If the agent dies between the update and the renaming, the container still counts
// as having its old size, and the next agent resizes it again.
func (r *Runtime) Resize(ctx context.Context, id string, c *corev1.Container) error {
	defer r.known.forget(id)
	if err := r.resize(ctx, id, c); err != nil {
		return fmt.Errorf("resize container %s: %w", c.Name, err)
	}
	return nil
}

func (r *Runtime) resize(ctx context.Context, id string, c *corev1.Container) error {
	now, err := r.inspect(ctx, id)
	if err != nil {
		return ignoreGone(err)
	}
	if err := checkMemoryUse(controlGroupOf(r.config.Root, &now), c.Resources.Limits.Memory().Value()); err != nil {
		return err
	}
	if err := r.restoreLimits(ctx, id, c); err != nil {
		return err
	}
	name := nameByLabels(now.Config.Labels) + sizeSuffix(c.Resources)
	if now.Name == "/"+name {
		return nil
	}
	limited, cancel := within(ctx, changeTimeout, "rename container "+id)
	defer cancel()
	return ignoreGone(because(limited, r.cli().ContainerRename(limited, id, name)))
}

// describeLimits sets the fields of d that depend on the container's size. spec is the spec in its labels.
func describeLimits(d *runtime.Container, c *container.InspectResponse, spec *corev1.Container) {
	labels := c.Config.Labels
	if size, resized := sizeInName(c.Name, labels); resized {
		spec = object.WithSize(spec, size)
		d.SpecHash = runtime.ContainerHash(spec)
	}
	d.Altered = altered(c.HostConfig, spec)
	if labels[labelOwnKernel] == "" {
		d.Resources = &spec.Resources
	}
}

// withCurrentSizes returns a Pod from labels with the sizes that its newest attempts have now. It returns p.Pod itself
// unless the Pod was resized.
func withCurrentSizes(p *runtime.Pod) *corev1.Pod {
	pod := p.Pod
	for _, attempt := range p.Containers { // oldest first
		spec := containerOf(pod, attempt.Name)
		if spec == nil || attempt.Resources == nil ||
			len(object.ResizedResources(spec.Resources, *attempt.Resources)) == 0 {
			continue
		}
		pod = pod.DeepCopy()
		*containerOf(pod, attempt.Name) = *object.WithSize(spec, *attempt.Resources)
	}
	return pod
}
