package docker

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/object"
)

// A Pod's GPUs are reserved when its sandbox is created, and listed in a label of the sandbox. Each container gets a
// fixed part of that list, and has its part in the same label. A GPU is taken while a container that has not exited
// lists it, so the engine holds all the state.

const (
	labelGPUs = "mainstay.dev/gpus" // UUIDs, separated by commas
	// gpuDir has a directory for each GPU that NVIDIA's driver has found.
	gpuDir = "proc/driver/nvidia/gpus"
	// visibleDevices is the variable by which NVIDIA's container toolkit selects GPUs. CUDA images set it to "all".
	visibleDevices = "NVIDIA_VISIBLE_DEVICES"
)

// findGPUs returns the UUIDs of the host's usable GPUs, ordered by PCI address. driver is false if the host has no GPU
// that NVIDIA's driver knows.
func findGPUs(root string) (uuids []string, driver bool) {
	dirs, _ := os.ReadDir(filepath.Join(root, gpuDir)) // most hosts have no such directory
	for _, dir := range dirs {
		text, err := os.ReadFile(filepath.Join(root, gpuDir, dir.Name(), "information"))
		if err != nil {
			continue // the GPU has failed or was removed
		}
		facts := map[string]string{}
		for line := range strings.Lines(string(text)) {
			key, value, _ := strings.Cut(line, ":")
			facts[key] = strings.TrimSpace(value)
		}
		// The driver prints question marks in place of a UUID that it could not read.
		if uuid := facts["GPU UUID"]; uuid != "" && !strings.Contains(uuid, "?") && facts["GPU Excluded"] != "Yes" {
			uuids = append(uuids, uuid)
		}
	}
	return uuids, len(dirs) > 0
}

// gpuSpan is a container's part of its Pod's list of GPUs.
type gpuSpan struct{ from, to int }

// gpuSpans divides a Pod's GPUs among its containers, and returns how many the Pod needs. Containers that can run at
// the same time get different GPUs. An ordinary init container borrows those of the containers that start after it.
func gpuSpans(p *corev1.Pod) (spans map[string]gpuSpan, total int) {
	spans = map[string]gpuSpan{}
	kept := 0 // by the sidecars and app containers so far
	for i, c := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
		limit := c.Resources.Limits[object.GPU]
		span := gpuSpan{from: kept, to: kept + int(limit.Value())}
		spans[c.Name] = span
		total = max(total, span.to)
		if i >= len(p.Spec.InitContainers) || object.Sidecar(&c) {
			kept = span.to
		}
	}
	return spans, total
}

func gpusIn(labels map[string]string) []string {
	return strings.FieldsFunc(labels[labelGPUs], func(r rune) bool { return r == ',' })
}

// reserveGPUs chooses free GPUs for the Pod and adds them to the labels of its new sandbox. The caller must create the
// sandbox before it calls done, and must call done even after an error.
func (r *Runtime) reserveGPUs(ctx context.Context, p *corev1.Pod, labels map[string]string) (done func(), err error) {
	_, needed := gpuSpans(p)
	if needed == 0 {
		return func() {}, nil
	}
	done = r.devices.lock(string(object.GPU))
	holders, err := r.list(ctx, labelGPUs)
	if err != nil {
		return done, err
	}
	free, _ := findGPUs(r.config.Root)
	all := len(free)
	for _, c := range holders {
		if c.Labels[labelUID] != string(p.UID) && stateOf(string(c.State)) != runtime.Exited {
			taken := gpusIn(c.Labels)
			free = slices.DeleteFunc(free, func(uuid string) bool { return slices.Contains(taken, uuid) })
		}
	}
	if len(free) < needed {
		return done, fmt.Errorf("not enough GPUs: the Pod needs %d, and %d of the node's %d are free",
			needed, len(free), all)
	}
	labels[labelGPUs] = strings.Join(free[:needed], ",")
	return done, nil
}

// giveGPUs gives a container its part of the GPUs that its sandbox holds, and hides all others.
func (r *Runtime) giveGPUs(
	ctx context.Context, sandbox string, cfg runtime.ContainerConfig,
	config *container.Config, host *container.HostConfig,
) error {
	spans, _ := gpuSpans(cfg.Pod)
	span := spans[cfg.Container.Name]
	if span.from == span.to {
		// A privileged container has all of the host's devices anyway. A manifest may choose GPUs by itself, as in
		// Kubernetes; config.Env does not include the image's variables.
		chosen := slices.ContainsFunc(config.Env, func(pair string) bool {
			return strings.HasPrefix(pair, visibleDevices+"=")
		})
		if _, driver := findGPUs(r.config.Root); driver && !host.Privileged && !chosen {
			config.Env = withVariable(config.Env, visibleDevices, "void")
		}
		return nil
	}
	holder, err := r.inspect(ctx, sandbox)
	if err != nil {
		return err
	}
	reserved := gpusIn(holder.Config.Labels)
	if len(reserved) < span.to {
		return fmt.Errorf("the sandbox was created without GPUs: remove container %s to get a new one", sandbox)
	}
	own := reserved[span.from:span.to]
	config.Labels[labelGPUs] = strings.Join(own, ",")
	config.Env = withVariable(config.Env, visibleDevices, config.Labels[labelGPUs])
	host.DeviceRequests = []container.DeviceRequest{{
		Driver:       "nvidia",
		DeviceIDs:    own,
		Capabilities: [][]string{{"gpu"}},
	}}
	return nil
}

// withVariable returns a copy of env in which a variable has the given value.
func withVariable(env []string, name, value string) []string {
	others := slices.DeleteFunc(slices.Clone(env), func(pair string) bool { return strings.HasPrefix(pair, name+"=") })
	return append(others, name+"="+value)
}
