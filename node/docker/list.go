package docker

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/docker/images"
	"github.com/mainstay-cluster/mainstay/node/docker/logs"
	"github.com/mainstay-cluster/mainstay/node/docker/networks"
	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/volume"
)

// podLister reconstructs Pods from the engine's containers, and reports when they change.
type podLister struct {
	engine   *engine.Client
	network  *podNetwork
	external *networks.External
	volumes  *volume.Manager
	images   *images.Manager
	logs     *logs.Reader
	oom      host.OOMScorer
	nodeIP   netip.Addr
	root     string        // see Config.Root
	replay   time.Duration // see Config.EventReplay
}

// Pods implements runtime.Engine. It lists the containers and inspects only those that are new or have changed. The
// returned Pods are shared and must not be modified.
func (pl *podLister) Pods(ctx context.Context) ([]runtime.Pod, error) {
	aliased := pl.engine.Names.IDs()
	list, err := pl.engine.List(ctx)
	if err != nil {
		return nil, err
	}
	pl.engine.Track(ctx, list)
	addresses, err := pl.network.sandboxAddresses()
	if err != nil {
		return nil, err
	}
	pods := map[types.UID]*runtime.Pod{}
	specs, err := pl.engine.StoredSpecs(ctx, list)
	if err != nil {
		return nil, err
	}
	ids := make(map[string]bool, len(list))
	for i := range list {
		ids[list[i].ID] = true
		pl.images.History.MarkUsed(list[i].ImageID)
		if err := pl.addContainer(ctx, pods, &list[i], specs[list[i].ID], addresses); err != nil {
			return nil, err
		}
	}
	pl.engine.Cache.Retain(ids)
	pl.engine.Names.ForgetMissing(aliased, ids)
	if err := pl.addLeftovers(pods); err != nil {
		return nil, err
	}
	sorted := make([]runtime.Pod, 0, len(pods))
	for _, p := range pods {
		slices.SortFunc(p.Containers, func(a, b runtime.Container) int {
			return cmp.Or(a.Created.Compare(b.Created), cmp.Compare(a.Attempt, b.Attempt))
		})
		p.Pod = withCurrentImages(p, specs)
		p.Pod = withCurrentSizes(p)
		pl.engine.Cache.SetSandbox(p.Pod.UID, p.Sandbox.ID)
		sorted = append(sorted, *p)
	}
	slices.SortFunc(sorted, func(a, b runtime.Pod) int { return cmp.Compare(a.Pod.UID, b.Pod.UID) })
	listed := slices.Clone(sorted)
	pl.network.listed.Store(&listed)
	if pl.network.observer != nil {
		pl.network.observer(listed)
	}
	return sorted, nil
}

// addLeftovers adds Pods that have only files left, because an agent was killed while it was removing those Pods.
func (pl *podLister) addLeftovers(pods map[types.UID]*runtime.Pod) error {
	uids, err := pl.volumes.PodUIDs()
	if err != nil {
		return err
	}
	for _, uid := range uids {
		if pods[uid] == nil {
			pods[uid] = &runtime.Pod{Pod: &corev1.Pod{ObjectMeta: metav1.ObjectMeta{UID: uid}}}
		}
	}
	return nil
}

// addContainer adds a listed container to its Pod in pods.
func (pl *podLister) addContainer(
	ctx context.Context, pods map[types.UID]*runtime.Pod, c *container.Summary, stored engine.StoredSpec,
	addresses map[string]netip.Addr,
) error {
	id, ours := pl.engine.Identify(c.Labels)
	manifest := stored.Pod
	if !ours || manifest == nil || isSpare(c, stored, addresses) {
		return nil
	}
	p := pods[id.UID]
	if p == nil {
		p = &runtime.Pod{Pod: manifest}
		pods[id.UID] = p
	}
	if id.Container != engine.SandboxName {
		found, err := pl.describeInstance(ctx, id, c, stored)
		if err == nil && found.ID != "" {
			p.Containers = append(p.Containers, found)
		}
		return err
	}
	s := runtime.Sandbox{
		UID:     id.UID,
		ID:      c.ID,
		Running: engine.StateOf(string(c.State)) == runtime.Running,
		Created: id.Created,
	}
	hasProcess := s.Running || c.State == container.StatePaused || c.State == engine.StateUnlisted
	s.Held = hasProcess || addresses[c.ID].IsValid()
	s.IP = pl.sandboxIP(manifest, addresses[c.ID])
	// A sandbox without a network does not count as running, because no container may start in it.
	s.Running = s.Running && (manifest.Spec.HostNetwork || s.IP.IsValid())
	if s.Running {
		details, err := pl.inspectCached(ctx, c, id, manifest)
		if err != nil && !cerrdefs.IsNotFound(err) {
			return err
		}
		s.Running = err == nil && hasOwnNetwork(details)
		s.Created = cmp.Or(details.Created, s.Created)
		s.PID = details.PID
		pl.external.DescribeJoins(manifest, &s)
	}
	if !p.Sandbox.Running || s.Running && s.Created.After(p.Sandbox.Created) {
		p.Pod, p.Sandbox = manifest, s
	}
	return nil
}

func (pl *podLister) sandboxIP(p *corev1.Pod, attachedIP netip.Addr) netip.Addr {
	if p.Spec.HostNetwork {
		return pl.network.hostNetworkIP(pl.nodeIP)
	}
	return attachedIP
}

// describeInstance describes one listed container of a Pod. The result has no ID if the container is gone by now.
func (pl *podLister) describeInstance(
	ctx context.Context, id engine.Identity, c *container.Summary, stored engine.StoredSpec,
) (runtime.Container, error) {
	details, err := pl.inspectCached(ctx, c, id, stored.Pod)
	if cerrdefs.IsNotFound(err) {
		return runtime.Container{}, nil
	}
	if err != nil {
		return runtime.Container{}, err
	}
	details.ID = c.ID
	details.Name, details.Alias = id.Container, engine.AliasOf(c)
	if !details.Restarted {
		details.Attempt, details.Created = id.Attempt, id.Created
	}
	details.SpecHash = cmp.Or(details.SpecHash, stored.Hash)
	details.ImageID = c.ImageID
	details.Image = c.Image
	if engine.IsComposeContainer(c.Labels) && details.State != runtime.Created {
		details.DataPaths = pl.dataPaths(ctx, c.ID, stored.Pod)
	}
	details.Signaled = pl.engine.Cache.WasSignaled(c.ID)
	if spec := engine.ContainerOf(stored.Pod, id.Container); spec != nil {
		details.Image = spec.Image
		details.Digest = pl.images.RegistryDigest(ctx, c.ImageID, spec)
	}
	return details, nil
}

// DataPaths looks up the paths of a container's volumes once. They do not change while it exists.
func (pl *podLister) dataPaths(ctx context.Context, id string, p *corev1.Pod) map[string]string {
	paths := pl.engine.Cache.DataPaths(id)
	if paths == nil {
		paths = pl.volumes.DataPaths(ctx, p)
		pl.engine.Cache.SetDataPaths(id, paths)
	}
	return paths
}

// inspectCached returns the fields that only an inspection shows: state, exit code, times and environment.
func (pl *podLister) inspectCached(
	ctx context.Context, c *container.Summary, id engine.Identity, p *corev1.Pod,
) (runtime.Container, error) {
	if c.State == engine.StateUnlisted {
		return engine.DescribeUnlisted(id), nil
	}
	ttl := engine.CacheTTL
	if id.Container == engine.SandboxName {
		ttl = engine.SandboxCacheTTL
	}
	if d, ok := pl.engine.Cache.Details(c.ID, engine.StateOf(string(c.State)), ttl); ok {
		return d, nil
	}
	if engine.StateOf(string(c.State)) == runtime.Created && pl.engine.Cache.IsStarting(c.ID) {
		return runtime.Container{State: runtime.Created}, nil // one slow start must not delay the list of all Pods
	}
	generation := pl.engine.Cache.Generation(c.ID)
	inspected, err := pl.engine.Inspect(ctx, c.ID)
	if err != nil {
		return runtime.Container{}, err
	}
	d := describeContainer(inspected)
	spec := engine.ContainerOf(p, id.Container)
	if spec != nil {
		describeLimits(&d, &inspected, spec)
		pl.applyCgroupLimits(&inspected, p, spec)
		pl.lowerOOMScore(&inspected, p, spec)
	}
	if id.Container == engine.SandboxName {
		pl.raiseSandboxWeight(ctx, &inspected)
	}
	config := inspected.Config
	if d.Message != "" && config != nil && programExpanded(spec, config.Entrypoint, config.Cmd) {
		d.Message = redactProgram(d.Message)
	}
	if d.State == runtime.Exited && d.Message == "" {
		d.Message = pl.terminationMessage(ctx, c.ID, id, p, d.ExitCode)
	}
	pl.engine.Cache.SetDetails(c.ID, generation, engine.StateOf(string(c.State)), d)
	return d, nil
}

// describeContainer translates an inspection. A container that was created but could not be started counts as exited.
func describeContainer(c container.InspectResponse) runtime.Container {
	d := runtime.Container{
		State:     engine.StateOf(string(c.State.Status)),
		PID:       c.State.Pid,
		ExitCode:  c.State.ExitCode,
		OOMKilled: c.State.OOMKilled,
		Started:   engine.ParseTime(c.State.StartedAt),
		Finished:  engine.ParseTime(c.State.FinishedAt),
	}
	if c.Config != nil {
		d.Env = c.Config.Env
		d.ExposedPort = lowestExposedPort(c.Config)
		d.VolumePaths = volumePaths(c.Config.Volumes)
		describeOptions(&d, c.Config)
	}
	if !d.Finished.IsZero() && d.Finished.Before(d.Started) && d.State == runtime.Exited {
		d.Finished = d.Started // for a container that exits immediately, the start may be recorded after the exit
	}
	if d.State == runtime.Created && c.State.Error != "" {
		d.State = runtime.Exited
	}
	if d.State == runtime.Exited {
		d.Message = c.State.Error
	}
	if c.Config != nil {
		describeRestart(&d, c)
	}
	return d
}

// lowestExposedPort returns the lowest TCP port that a container exposes, or 0.
func lowestExposedPort(config *container.Config) (lowest int32) {
	for port := range config.ExposedPorts {
		number := int32(port.Int())
		if port.Proto() == "tcp" && number > 0 && (lowest == 0 || number < lowest) {
			lowest = number
		}
	}
	return lowest
}

// applyCgroupLimits runs whenever a container is inspected, and so also restores settings that systemd has reset.
func (pl *podLister) applyCgroupLimits(c *container.InspectResponse, p *corev1.Pod, spec *corev1.Container) {
	if !c.State.Running {
		return
	}
	kill := host.KillContainer
	options, _ := dockeropts.ContainerOptionsOf(p.Annotations, spec.Name)
	if options.Plain {
		kill = host.KillProcess
	}
	group := host.FindCgroup(pl.root, c.ID, c.State.Pid)
	err := host.ApplyCgroupLimits(pl.root, group, spec, kill)
	if options.CPUShares == 0 { // declared shares mean what they do under Docker
		err = errors.Join(err, host.SetCPUWeight(group, c.HostConfig.CPUShares))
	}
	if err != nil {
		pl.engine.Log.Warn("cannot set some limits of a container", "container", c.Name, "err", err)
	}
}

// lowerOOMScore corrects the positive score that an earlier release gave a container. The engine cannot update it, and
// the kernel would kill that container before any newer one.
func (pl *podLister) lowerOOMScore(c *container.InspectResponse, p *corev1.Pod, spec *corev1.Container) {
	if !c.State.Running || c.HostConfig.OomScoreAdj <= 0 {
		return
	}
	options, err := dockeropts.ContainerOptionsOf(p.Annotations, spec.Name)
	if err != nil || options.OOMScoreAdj != nil {
		return
	}
	if group, err := host.ProcessCgroup(c.ID, c.State.Pid); err == nil { // otherwise it has exited
		host.ReplaceOOMScore(group, c.HostConfig.OomScoreAdj, pl.oom.Score(p, spec))
	}
}
