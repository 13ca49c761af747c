package docker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/docker/docker/api/types/container"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// A Pod's GPUs are reserved when its sandbox is created, and listed in a label of the sandbox. Each container gets a
// fixed slice of that list, recorded in the same label on the container. A GPU is in use as long as it is in the label
// of a container that has not exited. So all allocation state is in the engine.

const (
	// visibleDevices is the variable by which NVIDIA's container toolkit selects GPUs. CUDA images set it to "all".
	visibleDevices = "NVIDIA_VISIBLE_DEVICES"
)

// gpuSpan is a container's part of its Pod's list of GPUs.
type gpuSpan struct{ from, to int }

// gpuSpans divides a Pod's GPUs among its containers, and returns how many the Pod needs. Containers that can run at
// the same time get different GPUs. An ordinary init container borrows the GPUs of the containers that start after it.
func gpuSpans(p *corev1.Pod) (spans map[string]gpuSpan, total int) {
	spans = map[string]gpuSpan{}
	assigned := 0 // GPUs assigned to sidecars and app containers so far
	for i, c := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
		limit := c.Resources.Limits[podspec.GPU]
		span := gpuSpan{from: assigned, to: assigned + int(limit.Value())}
		spans[c.Name] = span
		total = max(total, span.to)
		if i >= len(p.Spec.InitContainers) || podstatus.IsSidecar(&c) {
			assigned = span.to
		}
	}
	return spans, total
}

func gpusIn(labels map[string]string) []string {
	return strings.FieldsFunc(labels[engine.LabelGPUs], func(r rune) bool { return r == ',' })
}

// gpuAllocator assigns GPUs to Pods and their containers.
type gpuAllocator struct {
	engine    *engine.Client
	root      string     // see Config.Root
	reserving sync.Mutex // only one Pod at a time reserves GPUs
}

// reserve chooses free GPUs for the Pod and adds them to the labels of its new sandbox. The caller must create the
// sandbox before it calls done, and must call done even after an error.
func (ga *gpuAllocator) reserve(ctx context.Context, p *corev1.Pod, labels map[string]string) (done func(), err error) {
	_, needed := gpuSpans(p)
	if needed == 0 {
		return func() {}, nil
	}
	ga.reserving.Lock()
	done = ga.reserving.Unlock
	holders, err := ga.engine.List(ctx, engine.LabelGPUs)
	if err != nil {
		return done, err
	}
	free, _ := host.FindGPUs(ga.root)
	total := len(free)
	for _, c := range holders {
		mayRun := engine.StateOf(string(c.State)) != runtime.Exited || c.State == engine.StateUnlisted
		if mayRun && c.Labels[engine.LabelUID] != string(p.UID) {
			taken := gpusIn(c.Labels)
			free = slices.DeleteFunc(free, func(uuid string) bool { return slices.Contains(taken, uuid) })
		}
	}
	if len(free) < needed {
		return done, fmt.Errorf("not enough GPUs: the Pod needs %d, and %d of the node's %d are free",
			needed, len(free), total)
	}
	labels[engine.LabelGPUs] = strings.Join(free[:needed], ",")
	return done, nil
}

// assign gives a container its part of the GPUs that its sandbox holds, and hides all other GPUs.
func (ga *gpuAllocator) assign(
	ctx context.Context, sandbox string, cfg runtime.ContainerConfig,
	config *container.Config, hostConfig *container.HostConfig,
) error {
	spans, _ := gpuSpans(cfg.Pod)
	span := spans[cfg.Container.Name]
	if span.from == span.to {
		// A privileged container has all of the host's devices anyway. A manifest may choose GPUs by itself, as in
		// Kubernetes; config.Env does not include the image's variables.
		chosen := len(hostConfig.DeviceRequests) > 0 || slices.ContainsFunc(config.Env, func(pair string) bool {
			return strings.HasPrefix(pair, visibleDevices+"=")
		})
		if _, driver := host.FindGPUs(ga.root); driver && !hostConfig.Privileged && !chosen {
			config.Env = withVariable(config.Env, visibleDevices, "void")
		}
		return nil
	}
	holder, err := ga.engine.Inspect(ctx, sandbox)
	if err != nil {
		return err
	}
	reserved := gpusIn(holder.Config.Labels)
	if len(reserved) < span.to {
		return fmt.Errorf("the sandbox was created without GPUs: remove container %s to get a new one", sandbox)
	}
	gpus := reserved[span.from:span.to]
	config.Labels[engine.LabelGPUs] = strings.Join(gpus, ",")
	config.Env = withVariable(config.Env, visibleDevices, config.Labels[engine.LabelGPUs])
	hostConfig.DeviceRequests = []container.DeviceRequest{{
		Driver:       "nvidia",
		DeviceIDs:    gpus,
		Capabilities: [][]string{{"gpu"}},
	}}
	return nil
}

// withVariable returns a copy of env in which a variable has the given value.
func withVariable(env []string, name, value string) []string {
	others := slices.DeleteFunc(slices.Clone(env), func(pair string) bool { return strings.HasPrefix(pair, name+"=") })
	return append(others, name+"="+value)
}
