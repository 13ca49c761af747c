package docker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/podnet"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	sandboxShares = 2
	hostMode      = "host"
)

// EnsureSandbox implements runtime.Runtime.
func (r *Runtime) EnsureSandbox(ctx context.Context, p *corev1.Pod) (runtime.Sandbox, error) {
	defer r.pods.lock(string(p.UID))()
	s, err := r.ensureSandbox(ctx, p)
	if err != nil {
		return runtime.Sandbox{}, fmt.Errorf("sandbox of pod %s: %w", podName(p), err)
	}
	return s, nil
}

func (r *Runtime) ensureSandbox(ctx context.Context, p *corev1.Pod) (runtime.Sandbox, error) {
	network, err := r.configuredNet()
	if err != nil {
		return runtime.Sandbox{}, err
	}
	c, err := r.findSandbox(ctx, p)
	if err != nil {
		return runtime.Sandbox{}, err
	}
	fit, err := usable(network, p, c)
	if err != nil {
		return runtime.Sandbox{}, err
	}
	if !fit {
		if c, err = r.replaceSandbox(ctx, p, c); err != nil {
			return runtime.Sandbox{}, err
		}
	}
	if c.State.Paused { // paused by hand; Pods does not report a paused sandbox as running
		if err := r.UnpauseContainer(ctx, c.ID); err != nil {
			return runtime.Sandbox{}, err
		}
	}
	id, _ := r.identify(c.Config.Labels)
	s := runtime.Sandbox{
		UID:     p.UID,
		ID:      c.ID,
		Running: true,
		Held:    true,
		Created: id.created,
		IP:      r.config.NodeIP,
	}
	if p.Spec.HostNetwork {
		return s, nil
	}
	ns, err := openNetNS(c.ID, c.State.Pid)
	if err != nil {
		return runtime.Sandbox{}, err
	}
	defer ns.Close()
	s.IP, err = network.Plug(ctx, podnet.Sandbox{
		Key:       c.ID,
		NetNS:     "/proc/self/fd/" + strconv.Itoa(int(ns.Fd())),
		HostPorts: hostPorts(p),
	})
	return s, err
}

// usable reports whether a Pod's sandbox has been running since it was created, and its address, if it has one, is in
// the node's range. A sandbox that was restarted has a different network namespace from the containers that joined it
// before.
func usable(network *podnet.Network, p *corev1.Pod, c *container.InspectResponse) (bool, error) {
	if c == nil || !c.State.Running || !parseTime(c.State.FinishedAt).IsZero() {
		return false, nil
	}
	if p.Spec.HostNetwork {
		return true, nil
	}
	outOfRange, err := network.OutOfRange(c.ID)
	return !outOfRange, err
}

// openNetNS opens the network namespace of a sandbox's process. It returns an error if the pid no longer belongs to the
// sandbox, or if the process is in the agent's own namespace, because a foreign namespace must not be connected.
func openNetNS(id string, pid int) (*os.File, error) {
	path := "/proc/" + strconv.Itoa(pid) + "/ns/net"
	ns, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	// The check comes after opening: a pid may be reused, but an open file keeps its namespace.
	if err := checkNetNS(ns, id, pid); err != nil {
		return nil, errors.Join(fmt.Errorf("network namespace %s: %w", path, err), ns.Close())
	}
	return ns, nil
}

func checkNetNS(ns *os.File, id string, pid int) error {
	if !inContainer(pid, id) {
		return fmt.Errorf("process %d is not that of container %s any more", pid, id)
	}
	own, err := os.Stat("/proc/self/ns/net")
	if err != nil {
		return err
	}
	opened, err := ns.Stat()
	if err != nil {
		return err
	}
	if os.SameFile(own, opened) {
		return errors.New("it is the host's own")
	}
	return nil
}

// inContainer reports whether a process belongs to the container, by its control group. The pid that the engine last
// reported may belong to another process by now.
func inContainer(pid int, id string) bool {
	group, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/cgroup")
	return err == nil && strings.Contains(string(group), id)
}

// findSandbox returns the Pod's sandbox, or nil if there is none.
func (r *Runtime) findSandbox(ctx context.Context, p *corev1.Pod) (*container.InspectResponse, error) {
	id, looked := r.known.sandbox(p.UID)
	if !looked {
		if _, err := r.Pods(ctx); err != nil {
			return nil, err
		}
		id, _ = r.known.sandbox(p.UID)
	}
	if id == "" {
		return nil, nil
	}
	found, err := r.inspect(ctx, id)
	if cerrdefs.IsNotFound(err) {
		return nil, nil
	}
	return &found, err
}

// replaceSandbox creates and starts a new sandbox. Before that, it removes the old one, if any, and stops the
// containers that shared its network.
func (r *Runtime) replaceSandbox(
	ctx context.Context, p *corev1.Pod, old *container.InspectResponse,
) (*container.InspectResponse, error) {
	if err := errors.Join(r.clearBefore(ctx, p, old), r.forgetFiles(p)); err != nil {
		return nil, err
	}
	id, err := r.createSandbox(ctx, p)
	if cerrdefs.IsNotFound(err) { // the sandbox image is missing
		if err = r.loadPause(ctx); err == nil {
			id, err = r.createSandbox(ctx, p)
		}
	}
	if err != nil {
		return nil, err
	}
	if err := r.startByID(ctx, id); err != nil {
		return nil, err
	}
	r.known.setSandbox(p.UID, id)
	started, err := r.inspect(ctx, id)
	if err != nil {
		return nil, err
	}
	if !started.State.Running {
		return nil, fmt.Errorf("it ended at once with exit code %d: %s", started.State.ExitCode, started.State.Error)
	}
	return &started, nil
}

// clearBefore removes a dead or lost sandbox. First it kills the containers that run in its network namespace, and
// removes those that were created for it and never started. A Pod that is new to this runtime has nothing to clear.
func (r *Runtime) clearBefore(ctx context.Context, p *corev1.Pod, old *container.InspectResponse) error {
	if old == nil && !r.known.has(p.UID) {
		return nil
	}
	list, err := r.list(ctx, labelUID+"="+string(p.UID))
	if err != nil {
		return err
	}
	for _, c := range list {
		if id, ours := r.identify(c.Labels); !ours || id.container == sandboxName {
			continue
		}
		switch stateOf(string(c.State)) {
		case runtime.Created:
			err = r.RemoveContainer(ctx, c.ID)
		case runtime.Running, runtime.Paused:
			err = r.StopContainer(ctx, c.ID, 0)
		default:
			continue
		}
		if err != nil {
			return err
		}
	}
	if old == nil {
		return nil
	}
	if err := r.net().Unplug(ctx, old.ID); err != nil {
		return err
	}
	return r.removeByID(ctx, old.ID)
}

// createSandbox creates the sandbox container, or adopts the one that an earlier try left, and returns its ID.
func (r *Runtime) createSandbox(ctx context.Context, p *corev1.Pod) (string, error) {
	if _, err := r.handlerOf(ctx, p); err != nil {
		return "", err
	}
	config, host, err := r.sandboxConfig(p)
	if err != nil {
		return "", err
	}
	image, err := r.inspectImage(ctx, r.pause.name)
	if err != nil {
		return "", err
	}
	// Use the ID rather than the name: engines with containerd's image store resolve the name of each container's image
	// whenever they list containers, which takes longer than everything else.
	config.Image = image.ID
	done, err := r.reserveGPUs(ctx, p, config.Labels)
	defer done()
	if err != nil {
		return "", err
	}
	id, _, err := r.create(ctx, containerName(p, sandboxName, 0), config, host)
	return id, err
}

func (r *Runtime) sandboxConfig(p *corev1.Pod) (*container.Config, *container.HostConfig, error) {
	labels, err := r.labels(p, sandboxName, 0)
	if err != nil {
		return nil, nil, err
	}
	config := &container.Config{Labels: labels}
	host := &container.HostConfig{
		NetworkMode:    "none",
		IpcMode:        container.IPCModeShareable,
		RestartPolicy:  container.RestartPolicy{Name: container.RestartPolicyDisabled},
		ReadonlyRootfs: true,
		CapDrop:        []string{"ALL"},
		LogConfig:      r.sandboxLogs(),
		// The program is our own and makes only a few system calls. Setting up a seccomp filter for it would
		// take a tenth of the time of a start.
		SecurityOpt: []string{"no-new-privileges", "seccomp=unconfined"},
		Resources:   container.Resources{CPUShares: sandboxShares},
		OomScoreAdj: max(r.oom.lowest, sandboxOOM),
	}
	if p.Spec.HostNetwork {
		host.NetworkMode = hostMode
	} else if config.Hostname, err = kernelName(p); err != nil {
		return nil, nil, err
	}
	if p.Spec.HostIPC {
		host.IpcMode = hostMode
	}
	if p.Spec.HostPID {
		host.PidMode = hostMode
	}
	if security := p.Spec.SecurityContext; security != nil && len(security.Sysctls) > 0 {
		host.Sysctls = map[string]string{}
		for _, s := range security.Sysctls {
			host.Sysctls[s.Name] = s.Value
		}
	}
	return config, host, nil
}

// create creates a container, or adopts the one that has the same name and labels, left by an earlier try whose answer
// was lost. A container with the same name but other labels is not ours: it is left alone, and create returns an error.
// adopted is nil for a new container.
func (r *Runtime) create(
	ctx context.Context, name string, config *container.Config, host *container.HostConfig,
) (id string, adopted *container.InspectResponse, err error) {
	limited, cancel := within(ctx, changeTimeout, "create container "+name)
	defer cancel()
	created, err := r.cli().ContainerCreate(limited, config, host, nil, nil, name)
	if cerrdefs.IsConflict(err) {
		adopted, err = r.adopt(ctx, name, config, host)
		if adopted != nil || err != nil {
			return idOf(adopted), adopted, err
		}
		created, err = r.cli().ContainerCreate(limited, config, host, nil, nil, name)
	}
	if err != nil {
		return "", nil, fmt.Errorf("create container %s: %w", name, because(limited, err))
	}
	return created.ID, nil, nil
}

func idOf(c *container.InspectResponse) string {
	if c == nil {
		return ""
	}
	return c.ID
}

// adopt returns the existing container of that name if it is the one that create would make. If that container was
// created for a sandbox that is gone, or with other GPUs, adopt removes it and returns nil.
func (r *Runtime) adopt(
	ctx context.Context, name string, config *container.Config, host *container.HostConfig,
) (*container.InspectResponse, error) {
	present, err := r.inspect(ctx, name)
	if cerrdefs.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for _, label := range []string{labelCluster, labelUID, labelContainer, labelAttempt} {
		if present.Config.Labels[label] != config.Labels[label] {
			return nil, fmt.Errorf("container name %s is taken by container %s, which is not Mainstay's: "+
				"rename or remove that one", name, present.ID)
		}
	}
	same := present.HostConfig.NetworkMode == host.NetworkMode &&
		present.Config.Labels[labelGPUs] == config.Labels[labelGPUs]
	if same || present.State.Status != container.StateCreated {
		return &present, nil
	}
	return nil, r.removeByID(ctx, present.ID)
}

func (r *Runtime) startByID(ctx context.Context, id string) error {
	ctx, cancel := within(ctx, changeTimeout, "start container "+id)
	defer cancel()
	return because(ctx, r.cli().ContainerStart(ctx, id, container.StartOptions{}))
}
