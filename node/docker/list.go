package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Pods implements runtime.Runtime. It lists the containers and inspects only those that are new or have changed. The
// returned Pods are shared and must not be modified.
func (r *Runtime) Pods(ctx context.Context) ([]runtime.Pod, error) {
	list, err := r.list(ctx)
	if err != nil {
		return nil, err
	}
	ports, err := r.ownPorts()
	if err != nil {
		return nil, err
	}
	pods := map[types.UID]*runtime.Pod{}
	ids := make(map[string]bool, len(list))
	for i := range list {
		ids[list[i].ID] = true
		r.pulled.use(list[i].ImageID)
		if err := r.addTo(ctx, pods, &list[i], ports); err != nil {
			return nil, err
		}
	}
	r.known.keep(ids)
	if err := r.addLeftovers(pods); err != nil {
		return nil, err
	}
	sorted := make([]runtime.Pod, 0, len(pods))
	for _, p := range pods {
		slices.SortFunc(p.Containers, func(a, b runtime.Container) int {
			return cmp.Or(a.Created.Compare(b.Created), cmp.Compare(a.Attempt, b.Attempt))
		})
		p.Pod = withCurrentSizes(p)
		r.known.setSandbox(p.Pod.UID, p.Sandbox.ID)
		sorted = append(sorted, *p)
	}
	slices.SortFunc(sorted, func(a, b runtime.Pod) int { return cmp.Compare(a.Pod.UID, b.Pod.UID) })
	return sorted, nil
}

// addLeftovers adds Pods of which only files are left, because an agent was killed while it removed them.
func (r *Runtime) addLeftovers(pods map[types.UID]*runtime.Pod) error {
	dirs, err := os.ReadDir(filepath.Join(r.config.DataDir, podsDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("list files of Pods: %w", err)
	}
	for _, dir := range dirs {
		if uid := types.UID(dir.Name()); pods[uid] == nil {
			pods[uid] = &runtime.Pod{Pod: &corev1.Pod{ObjectMeta: metav1.ObjectMeta{UID: uid}}}
		}
	}
	return nil
}

// ownPorts returns the addresses of the sandboxes that are connected to the network, by container ID. Addresses from
// the node's former Pod ranges are left out.
func (r *Runtime) ownPorts() (map[string]netip.Addr, error) {
	r.mu.Lock()
	network := r.network
	own := r.given.PodCIDR
	ready := r.ready
	r.mu.Unlock()
	ports, err := network.Addresses()
	maps.DeleteFunc(ports, func(_ string, address netip.Addr) bool { return ready && !own.Contains(address) })
	return ports, err
}

// list returns this cluster's containers that have all the given labels.
func (r *Runtime) list(ctx context.Context, labels ...string) ([]container.Summary, error) {
	ctx, cancel := within(ctx, readTimeout, "list containers")
	defer cancel()
	list, err := r.cli().ContainerList(ctx, container.ListOptions{All: true, Filters: r.ours(labels...)})
	if err != nil {
		return nil, fmt.Errorf("list containers: %w", because(ctx, err))
	}
	return slices.DeleteFunc(list, r.isCopy), nil
}

// isCopy reports whether a container merely inherited its labels: `docker commit` stores them in an image, and every
// container that is run from it gets them. Such a container was created later than its labels say. A slow engine can
// cause such a delay too, but then the container's name matches its labels, and names are unique.
func (r *Runtime) isCopy(c container.Summary) bool {
	id, ours := r.identify(c.Labels)
	if !ours {
		return false // a container with damaged labels may still be ours
	}
	late := time.Unix(c.Created, 0).Sub(id.created)
	ownName := func(name string) bool {
		_, resized := sizeInName(name, c.Labels)
		return resized || name == "/"+nameByLabels(c.Labels)
	}
	if late <= createdWithin || slices.ContainsFunc(c.Names, ownName) {
		return false
	}
	if r.known.noteCopy(c.ID) {
		r.config.Log.Warn("container has Mainstay's labels but was not made by it: leaving it alone",
			"container", c.ID, "names", c.Names, "pod", c.Labels[labelPod])
	}
	return true
}

// createdWithin is the longest gap between a container's labelCreated and its creation that rules out inherited labels.
const createdWithin = 10 * time.Second

// addTo adds a listed container to its Pod in pods.
func (r *Runtime) addTo(
	ctx context.Context, pods map[types.UID]*runtime.Pod, c *container.Summary, ports map[string]netip.Addr,
) error {
	id, ours := r.identify(c.Labels)
	if !ours {
		return nil
	}
	manifest := r.known.pod(c.ID, func() *corev1.Pod { return decodePod(c.Labels) })
	p := pods[id.uid]
	if p == nil {
		p = &runtime.Pod{Pod: manifest}
		pods[id.uid] = p
	}
	if id.container != sandboxName {
		found, err := r.attempt(ctx, id, c, manifest)
		if err == nil && found.ID != "" {
			p.Containers = append(p.Containers, found)
		}
		return err
	}
	s := runtime.Sandbox{
		UID:     id.uid,
		ID:      c.ID,
		Running: stateOf(string(c.State)) == runtime.Running,
		Created: id.created,
	}
	s.Held = s.Running || stateOf(string(c.State)) == runtime.Paused || ports[c.ID].IsValid()
	s.IP = r.sandboxIP(manifest, ports[c.ID])
	// A sandbox without a network does not count as running, because no container may start in it.
	s.Running = s.Running && (manifest.Spec.HostNetwork || s.IP.IsValid())
	if s.Running {
		details, err := r.details(ctx, c, id, manifest)
		if err != nil && !cerrdefs.IsNotFound(err) {
			return err
		}
		s.Running = err == nil && details.Finished.IsZero()
	}
	if !p.Sandbox.Running || s.Running && s.Created.After(p.Sandbox.Created) {
		p.Pod, p.Sandbox = manifest, s
	}
	return nil
}

func (r *Runtime) sandboxIP(p *corev1.Pod, plugged netip.Addr) netip.Addr {
	if p.Spec.HostNetwork {
		return r.config.NodeIP
	}
	return plugged
}

// attempt describes one listed container of a Pod. The result has no ID if the container is gone by now.
func (r *Runtime) attempt(
	ctx context.Context, id identity, c *container.Summary, p *corev1.Pod,
) (runtime.Container, error) {
	details, err := r.details(ctx, c, id, p)
	if cerrdefs.IsNotFound(err) {
		return runtime.Container{}, nil
	}
	if err != nil {
		return runtime.Container{}, err
	}
	details.ID = c.ID
	details.Name = id.container
	details.Attempt = id.attempt
	details.SpecHash = cmp.Or(details.SpecHash, id.specHash)
	details.ImageID = c.ImageID
	details.Image = c.Image
	details.Created = id.created
	if spec := containerOf(p, id.container); spec != nil {
		details.Image = spec.Image
	}
	return details, nil
}

// details returns the fields that only an inspection shows: state, exit code, times and environment.
func (r *Runtime) details(
	ctx context.Context, c *container.Summary, id identity, p *corev1.Pod,
) (runtime.Container, error) {
	if d, ok := r.known.details(c.ID, stateOf(string(c.State)), time.Now()); ok {
		return d, nil
	}
	if stateOf(string(c.State)) == runtime.Created && r.known.isStarting(c.ID) {
		return runtime.Container{State: runtime.Created}, nil // one slow start must not delay the list of all Pods
	}
	generation := r.known.generation(c.ID)
	inspected, err := r.inspect(ctx, c.ID)
	if err != nil {
		return runtime.Container{}, err
	}
	d := describe(inspected)
	spec := containerOf(p, id.container)
	if spec != nil {
		describeLimits(&d, &inspected, spec)
		r.tune(&inspected, spec)
	}
	config := inspected.Config
	if d.Message != "" && config != nil && programExpanded(spec, config.Entrypoint, config.Cmd) {
		d.Message = conceal(d.Message)
	}
	if d.State == runtime.Exited && d.Message == "" {
		d.Message = r.terminationMessage(ctx, c.ID, id, p, d.ExitCode)
	}
	r.known.setDetails(c.ID, generation, stateOf(string(c.State)), d)
	return d, nil
}

func (r *Runtime) inspect(ctx context.Context, id string) (container.InspectResponse, error) {
	ctx, cancel := within(ctx, readTimeout, "inspect container "+id)
	defer cancel()
	inspected, err := r.cli().ContainerInspect(ctx, id)
	if err != nil {
		return inspected, fmt.Errorf("inspect container %s: %w", id, because(ctx, err))
	}
	return inspected, nil
}

// describe translates an inspection. A container that was created but could not be started counts as exited.
func describe(c container.InspectResponse) runtime.Container {
	d := runtime.Container{
		State:     stateOf(string(c.State.Status)),
		ExitCode:  c.State.ExitCode,
		OOMKilled: c.State.OOMKilled,
		Started:   parseTime(c.State.StartedAt),
		Finished:  parseTime(c.State.FinishedAt),
	}
	if c.Config != nil {
		d.Env = c.Config.Env
	}
	if !d.Finished.IsZero() && d.Finished.Before(d.Started) && d.State == runtime.Exited {
		d.Finished = d.Started // for a container that ends at once, the engine may record the start after the end
	}
	if d.State == runtime.Created && c.State.Error != "" {
		d.State = runtime.Exited
	}
	if d.State == runtime.Exited {
		d.Message = c.State.Error
	}
	return d
}

// parseTime parses a timestamp from the engine. The result is zero for the engine's zero time.
func parseTime(s string) time.Time {
	t, err := time.Parse(time.RFC3339Nano, s)
	if err != nil || t.Year() <= 1 {
		return time.Time{}
	}
	return t
}

func addressOf(s string) netip.Addr {
	address, _ := netip.ParseAddr(s)
	return address
}
