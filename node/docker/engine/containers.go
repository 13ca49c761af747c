package engine

import (
	"context"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
)

// List returns this cluster's containers that have all the given labels, also those with StateUnlisted.
func (e *Client) List(ctx context.Context, labels ...string) ([]container.Summary, error) {
	listCtx, endCall := BeginCall(ctx, ReadTimeout, "list containers")
	list, err := e.API().ContainerList(listCtx, container.ListOptions{All: true, Filters: e.LabelFilter(labels...)})
	if err := endCall(err); err != nil {
		return nil, err
	}
	unlisted, err := e.FindUnlisted(ctx, list, labels...)
	return append(slices.DeleteFunc(list, e.HasInheritedLabels), unlisted...), err
}

// HasInheritedLabels reports whether a container merely inherited its labels: `docker commit` stores them in an image,
// and every container that runs from that image gets the labels. Such a container was created later than its labels
// say. A slow engine can cause such a delay too, but then the container's name matches its labels, and names are
// unique.
func (e *Client) HasInheritedLabels(c container.Summary) bool {
	id, ours := e.Identify(c.Labels)
	if !ours {
		return false // a container with damaged labels may still be ours
	}
	delay := time.Unix(c.Created, 0).Sub(id.Created)
	isOwnName := func(name string) bool {
		_, _, ok := ParseName(name, c.Labels)
		return ok
	}
	if delay <= MaxCreationDelay || slices.ContainsFunc(c.Names, isOwnName) || e.wasCreatedSlowly(c, delay) {
		return false
	}
	if e.Cache.markInherited(c.ID) {
		e.Log.Warn("ignoring a container that has Mainstay's labels but was not created by it",
			"container", c.ID, "names", c.Names, "pod", c.Labels[LabelPod])
	}
	return true
}

// MaxCreationDelay is the longest expected gap between a container's LabelCreated and its creation. After a longer gap,
// the labels may be inherited.
const MaxCreationDelay = 10 * time.Second

// wasCreatedSlowly reports whether a container with an alias is ours, although it was created that long after its
// labels. Without its file, it must at least have been created before our call timed out, and in a sandbox.
func (e *Client) wasCreatedSlowly(c container.Summary, delay time.Duration) bool {
	isInSandbox := container.NetworkMode(c.HostConfig.NetworkMode).IsContainer()
	return e.Names.get(c.ID) != "" || IsComposeContainer(c.Labels) && isInSandbox && delay <= ChangeTimeout
}

// Inspect describes a container. One that has an alias has its generated name in the result.
func (e *Client) Inspect(ctx context.Context, id string) (container.InspectResponse, error) {
	c, err := e.InspectAsNamed(ctx, id)
	if err == nil && c.ContainerJSONBase != nil {
		c.Name = e.GeneratedName(&c)
	}
	return c, err
}

// InspectAsNamed is like Inspect, but leaves the name as the engine has it.
func (e *Client) InspectAsNamed(ctx context.Context, id string) (container.InspectResponse, error) {
	ctx, endCall := BeginCall(ctx, ReadTimeout, "inspect container "+id)
	inspected, err := e.API().ContainerInspect(ctx, id)
	return inspected, endCall(err)
}

// Create creates a container, or adopts an existing container with the same name and labels. Such a container is left
// by an earlier call whose response was lost. A container with the same name but other labels is not ours: it is left
// alone, and create returns an error. adopted is nil for a new container.
func (e *Client) Create(
	ctx context.Context, name string, config *container.Config, hostConfig *container.HostConfig,
) (id string, adopted *container.InspectResponse, err error) {
	config = hidePrivateLabels(*config)
	createCtx, cancel := WithTimeout(ctx, ChangeTimeout, "create container "+name)
	defer cancel()
	created, err := e.API().ContainerCreate(createCtx, config, hostConfig, nil, nil, name)
	if cerrdefs.IsConflict(err) {
		adopted, err = e.Adopt(ctx, name, config, hostConfig)
		if err != nil {
			return "", nil, err
		}
		if adopted != nil {
			return adopted.ID, adopted, nil
		}
		created, err = e.API().ContainerCreate(createCtx, config, hostConfig, nil, nil, name)
	}
	if err != nil {
		return "", nil, fmt.Errorf("create container %s: %w", name, CauseOr(createCtx, err))
	}
	e.Cache.setSpec(created.ID, StoredSpecIn(config)) // an inspection would block while the container starts
	return created.ID, nil, nil
}

// Adopt returns the existing container of that name if it matches the configuration. If that container was
// created for a sandbox that is gone, or with other GPUs or mounts, adopt removes it and returns nil.
func (e *Client) Adopt(
	ctx context.Context, name string, config *container.Config, hostConfig *container.HostConfig,
) (*container.InspectResponse, error) {
	existing, err := e.Inspect(ctx, name)
	if cerrdefs.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for _, label := range []string{LabelCluster, LabelUID, LabelContainer, LabelAttempt} {
		if existing.Config.Labels[label] != config.Labels[label] {
			return nil, fmt.Errorf("container name %s is taken by container %s, which Mainstay does not manage: "+
				"rename or remove that container", name, existing.ID)
		}
	}
	same := existing.HostConfig.NetworkMode == hostConfig.NetworkMode &&
		len(existing.HostConfig.Mounts) == len(hostConfig.Mounts) &&
		existing.Config.Labels[LabelGPUs] == config.Labels[LabelGPUs]
	if same || existing.State.Status != container.StateCreated {
		return &existing, nil
	}
	return nil, e.ForceRemove(ctx, existing.ID)
}

// StartContainerByID starts a container that exists.
func (e *Client) StartContainerByID(ctx context.Context, id string) error {
	ctx, cancel := WithTimeout(ctx, ChangeTimeout, "start container "+id)
	defer cancel()
	return CauseOr(ctx, e.API().ContainerStart(ctx, id, container.StartOptions{}))
}

// Rename changes the name that the engine has for a container.
func (e *Client) Rename(ctx context.Context, id, name string) error {
	defer e.Cache.Invalidate(id)
	ctx, endCall := BeginCall(ctx, ChangeTimeout, "rename container "+id)
	return endCall(e.API().ContainerRename(ctx, id, name))
}

// Stop sends a container its stop signal, and SIGKILL after grace. A missing container is not an error.
func (e *Client) Stop(ctx context.Context, id string, grace time.Duration) error {
	seconds := int(math.Ceil(max(0, grace.Seconds())))
	ctx, cancel := WithTimeout(ctx, grace+ChangeTimeout, "stop container "+id)
	defer cancel()
	err := e.API().ContainerStop(ctx, id, container.StopOptions{Timeout: &seconds})
	if cerrdefs.IsNotFound(err) {
		return e.StopUnlisted(ctx, id, grace)
	}
	if err == nil || cerrdefs.IsNotModified(err) {
		e.Cache.Invalidate(id)
		return nil
	}
	return fmt.Errorf("stop container %s: %w", id, CauseOr(ctx, err))
}

// Unpause resumes a container if it is paused.
func (e *Client) Unpause(ctx context.Context, id string) error {
	c, err := e.Inspect(ctx, id)
	if err != nil || !c.State.Paused {
		return IgnoreNotFound(err)
	}
	ctx, endCall := BeginCall(ctx, ChangeTimeout, "unpause container "+id)
	return endCall(IgnoreNotFound(e.API().ContainerUnpause(ctx, id)))
}

// ForceRemove kills and removes a container.
func (e *Client) ForceRemove(ctx context.Context, id string) error {
	return e.Remove(ctx, id, container.RemoveOptions{RemoveVolumes: true, Force: true})
}

// Remove removes a container.
func (e *Client) Remove(ctx context.Context, id string, options container.RemoveOptions) error {
	if !options.RemoveVolumes {
		e.Log.Warn("anonymous volumes are kept: their data could not be saved", "container", id)
	}
	ctx, endCall := BeginCall(ctx, ChangeTimeout, "remove container "+id)
	err := e.API().ContainerRemove(ctx, id, options)
	if cerrdefs.IsNotFound(err) {
		err = e.StopUnlisted(ctx, id, 0)
	}
	if err == nil {
		e.Tracker.forget(id)
	}
	return endCall(err)
}

// ParseTime parses a timestamp from the engine. The result is zero for the engine's zero time.
func ParseTime(s string) time.Time {
	t, err := time.Parse(time.RFC3339Nano, s)
	if err != nil || t.Year() <= 1 {
		return time.Time{}
	}
	return t
}

// ParseAddr returns zero if the engine has given no address.
func ParseAddr(s string) netip.Addr {
	address, _ := netip.ParseAddr(s)
	return address
}

// Timestamp formats a time for the engine: as seconds and nanoseconds.
func Timestamp(t time.Time) string { return fmt.Sprintf("%d.%09d", t.Unix(), t.Nanosecond()) }
