package docker

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/system"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/network/podnet"
)

// A Pod's RuntimeClass applies to its containers. Its sandbox always uses the engine's default runtime, because the
// sandbox only holds the network namespace. Under Docker, gVisor and Kata give each container a kernel of its own. That
// kernel takes over the interface in that namespace. So only one container at a time can have the network.

// labelOwnKernel marks containers that run under gVisor or Kata.
const labelOwnKernel = "mainstay.dev/own-kernel"

// runtimeHandler is one of the engine's runtimes.
type runtimeHandler struct {
	name        string // "" for the engine's default
	ownKernel   bool
	ownsNetwork bool // the runtime's kernel takes over the Pod's network interface
}

// classifyHandler recognizes gVisor and Kata by the name or the program of a runtime.
func classifyHandler(name string, spec system.Runtime) runtimeHandler {
	names := strings.Join([]string{name, filepath.Base(spec.Path), spec.Type}, " ")
	gVisor := strings.Contains(names, "runsc") || strings.Contains(names, "gvisor")
	kata := strings.Contains(names, "kata")
	passthrough := gVisor && strings.Contains(strings.Join(spec.Args, "="), "-network=host")
	return runtimeHandler{name: name, ownKernel: gVisor || kata, ownsNetwork: (gVisor || kata) && !passthrough}
}

// check returns an error if the runtime cannot run the Pod as its spec says.
func (h runtimeHandler) check(p *corev1.Pod) error {
	sidecars := slices.ContainsFunc(p.Spec.InitContainers, func(c corev1.Container) bool {
		return podstatus.IsSidecar(&c)
	})
	switch {
	case h.ownKernel && (p.Spec.HostPID || p.Spec.HostIPC || ptr.Deref(p.Spec.ShareProcessNamespace, false)):
		return fmt.Errorf("runtime %s gives each container its own kernel: "+
			"remove hostPID, hostIPC and shareProcessNamespace", h.name)
	case h.ownsNetwork && p.Spec.HostNetwork:
		return fmt.Errorf("runtime %s would take over the node's network interfaces: remove hostNetwork", h.name)
	case h.ownsNetwork && (len(p.Spec.Containers) > 1 || sidecars):
		return fmt.Errorf("runtime %s cannot share a Pod's network between containers under Docker: "+
			"use one container and no sidecars", h.name)
	}
	return nil
}

// handlerOf returns the runtime for the Pod's containers. It fails if the engine lacks that runtime, or if the runtime
// cannot run the Pod.
func handlerOf(ctx context.Context, e *engine.Client, p *corev1.Pod) (runtimeHandler, error) {
	name := p.Annotations[podspec.RuntimeHandlerAnnotation]
	if name == "" {
		return runtimeHandler{}, nil
	}
	engine, err := e.Info(ctx)
	if err != nil {
		return runtimeHandler{}, err
	}
	spec, ok := engine.Runtimes[name]
	if !ok {
		return runtimeHandler{}, fmt.Errorf(`the engine has no runtime %s: add it to "runtimes" in daemon.json`, name)
	}
	h := classifyHandler(name, spec.Runtime)
	return h, h.check(p)
}

// useHandler makes a container run with its Pod's runtime.
func (cm *containerManager) useHandler(
	ctx context.Context, sandbox string, p *corev1.Pod, config *container.Config, hostConfig *container.HostConfig,
) error {
	h, err := handlerOf(ctx, cm.engine, p)
	if err != nil {
		return err
	}
	hostConfig.Runtime = h.name
	if h.ownKernel {
		config.Labels[labelOwnKernel] = "true"
	}
	if h.ownsNetwork {
		return cm.sandboxes.restoreAddress(ctx, p, sandbox)
	}
	return nil
}

// restoreAddress gives a sandbox its address and route back. gVisor removes them when a container starts, and leaves
// the next container without a network.
func (sm *sandboxManager) restoreAddress(ctx context.Context, p *corev1.Pod, sandbox string) error {
	c, err := sm.engine.Inspect(ctx, sandbox)
	if err != nil {
		return err
	}
	ns, err := host.OpenNetNS(c.ID, c.State.Pid)
	if err != nil {
		return err
	}
	defer ns.Close()
	path := "/proc/self/fd/" + strconv.Itoa(int(ns.Fd()))
	return sm.network.current().Reconfigure(podnet.Sandbox{Key: c.ID, NetNS: path, NoIPv6: disablesIPv6(p)})
}
