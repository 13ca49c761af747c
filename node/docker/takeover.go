package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/mount"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/volume"
)

// Labels that Compose gives its containers. Images that Compose has built have the first two, and pass them on.

// composeLabels returns the labels by which programs such as log viewers group the containers of a project.
func composeLabels(p *corev1.Pod, container string) map[string]string {
	service := composeview.ServiceIn(p, container)
	if service == nil {
		return nil
	}
	return map[string]string{
		engine.ComposeProjectLabel: service.Project + engine.ProjectSuffix,
		engine.ComposeServiceLabel: service.Name,
	}
}

// adoptAdvice is the setting that lets a project use the volumes of Compose.
const adoptAdvice = "`x-mainstay: {adopt: true}`"

// anonymousName matches the names that the engine gives to anonymous volumes.
var anonymousName = regexp.MustCompile(`^[0-9a-f]{64}$`)

func waitForTakeover(format string, args ...any) *runtime.WaitError {
	return &runtime.WaitError{Reason: dockeropts.WaitingForTakeover, Message: fmt.Sprintf(format, args...)}
}

func ofComposeProject(project string) filters.Args {
	return filters.NewArgs(filters.Arg("label", engine.ComposeProjectLabel+"="+project),
		filters.Arg("label", engine.ComposeOneOffLabel))
}

// checkComposeStopped returns a *runtime.WaitError while Compose runs the project of a Pod. Both would write to the
// same files, and the Pod would take the ports.
func checkComposeStopped(ctx context.Context, e *engine.Client, p *corev1.Pod) error {
	project := engine.ProjectOf(p)
	if project == "" {
		return nil
	}
	running, err := e.ListForeign(ctx, container.ListOptions{Filters: ofComposeProject(project)})
	if err != nil || len(running) == 0 {
		return err
	}
	// Unlike down, stop keeps the containers, and only they know their anonymous volumes.
	wait := waitForTakeover("Compose still runs project %s on this node (%s): run `docker compose -p %[1]s stop` there",
		project, engine.DescribeContainers(running))
	wait.ServedByCompose = true
	return wait
}

// ComposeContainers returns the names of the running containers that Compose has created for services, by project.
func (sm *sandboxManager) ComposeContainers(ctx context.Context) (map[string][]string, error) {
	foreign, err := sm.engine.ListRunningForeign(ctx)
	names := map[string][]string{}
	for _, c := range foreign {
		project := c.Labels[engine.ComposeProjectLabel]
		if project != "" && c.Labels[engine.ComposeOneOffLabel] == "False" {
			names[project] = append(names[project], engine.ForeignName(c))
		}
	}
	return names, err
}

// yieldToCompose stops the sandbox of a waiting Pod if Compose runs its project again, and returns why. The sandbox
// would otherwise receive the connections to the project's ports. A Pod that has started a container keeps it.
func (sm *sandboxManager) yieldToCompose(ctx context.Context, p *corev1.Pod) error {
	why := checkComposeStopped(ctx, sm.engine, p)
	if _, isRunning := errors.AsType[*runtime.WaitError](why); !isRunning {
		return why
	}
	containers, err := sm.engine.List(ctx, engine.LabelUID+"="+string(p.UID))
	if err == nil && len(containers) == 1 {
		err = sm.EndSandbox(ctx, p.UID)
	}
	return cmp.Or(err, why)
}

// foreignVolumes implements volume.Foreign.
type foreignVolumes struct{ own *engineVolumes }

// Find implements volume.Foreign.
func (f foreignVolumes) Find(
	ctx context.Context, t dockeropts.Takeover, service, path, gitFiles string,
) (string, error) {
	if t.Name == "" {
		return f.findUnnamed(ctx, t, service, path, gitFiles)
	}
	switch v, err := f.own.engine.InspectVolume(ctx, t.Name); {
	case err != nil:
		return "", err
	case v == nil && t.External:
		wait := waitForTakeover("the external volume %s does not exist on this node: "+
			"run `docker volume create %[1]s` there, or name the node that has it in x-mainstay.node", t.Name)
		return "", errors.Join(wait, volume.ErrNoExternalVolume)
	case v == nil:
		return "", nil
	case v.Labels[engine.LabelCluster] != "":
		return "", waitForTakeover("the Docker volume %s belongs to Mainstay: give the volume another name", t.Name)
	case !t.Adopt && !t.External:
		return "", waitForTakeover("the Docker volume %s on this node may hold the project's data: to use it, add %s "+
			"to the Compose file; to start empty, run `docker volume rm %[1]s` there", t.Name, adoptAdvice)
	}
	return t.Name, nil
}

// findUnnamed looks at what the service's old container has mounted at a path.
func (f foreignVolumes) findUnnamed(
	ctx context.Context, t dockeropts.Takeover, service, path, gitFiles string,
) (string, error) {
	old, m, err := f.oldMount(ctx, t.Project, service, path)
	if err != nil || m.Type == mount.TypeVolume && !anonymousName.MatchString(m.Name) {
		return "", err // The Compose file no longer mounts that volume.
	}
	if m.Type == mount.TypeVolume {
		if m.Source, err = f.Source(ctx, m.Name); err != nil {
			return "", err
		}
		if t.Adopt && strings.HasPrefix(m.Source, "/") {
			return m.Name, nil
		}
	}
	data := volume.FirstData(m.Source, gitFiles)
	if data == "" {
		return "", nil
	}
	where, advice := "an anonymous volume", "add "+adoptAdvice+" to the Compose file"
	if m.Type == mount.TypeBind {
		where, advice = m.Source, "mount that path, or name the old project's directory in x-mainstay.directory"
	}
	if gitFiles != "" {
		where += ", such as " + display.Printable(data)
	}
	return "", waitForTakeover("container %s on this node has the data of %s in %s: to use it, %s; "+
		"to start empty, run `docker rm %[1]s` there", old, path, where, advice)
}

// oldMount returns the newest container of a service that Compose has left, and its mount at a path. Both may be empty.
func (f foreignVolumes) oldMount(
	ctx context.Context, project, service, path string,
) (name string, _ container.MountPoint, _ error) {
	list, err := f.own.engine.ListForeign(ctx, container.ListOptions{All: true, Filters: ofComposeProject(project)})
	for _, c := range list {
		if c.Labels[engine.ComposeOneOffLabel] == "True" || !isService(c, service) {
			continue
		}
		for _, m := range c.Mounts {
			if containerPath(m.Destination) == path {
				return engine.ForeignName(c), m, nil
			}
		}
	}
	return "", container.MountPoint{}, err
}

// isService reports whether a container of Compose belongs to the service after which a Pod's container is named.
func isService(c container.Summary, name string) bool {
	service := strings.NewReplacer("_", "-", ".", "-").Replace(strings.ToLower(c.Labels[engine.ComposeServiceLabel]))
	return strings.Trim(service, "-") == name
}

// Source implements volume.Foreign.
func (f foreignVolumes) Source(ctx context.Context, name string) (string, error) {
	switch v, err := f.own.engine.InspectVolume(ctx, name); {
	case v == nil:
		return "", err
	case isPrunable(v):
		return cmp.Or(v.Mountpoint, name), nil
	}
	return name, nil // only the engine can mount it
}

// CheckUnused implements volume.Foreign.
func (f foreignVolumes) CheckUnused(ctx context.Context, name string) error {
	byVolume := filters.NewArgs(filters.Arg("volume", name))
	users, err := f.own.engine.ListForeign(ctx, container.ListOptions{Filters: byVolume})
	if err != nil || len(users) == 0 {
		return err
	}
	return waitForTakeover("the Docker volume %s is in use on this node (%s): run `docker stop %s` there",
		name, engine.DescribeContainers(users), engine.ForeignName(users[0]))
}

// Open implements volume.Foreign.
func (f foreignVolumes) Open(ctx context.Context, name string) (string, func() error, error) {
	v, err := f.own.engine.InspectVolume(ctx, name)
	if v == nil {
		return "", nil, cmp.Or(err, runtime.ErrNoData)
	}
	return f.own.openVolume(ctx, v)
}

func adoptedProtectorName(volume string) string { return protectorName("ms_adopted_" + volume) }

// Protect implements volume.Foreign. See engineVolumes.protectAll.
func (f foreignVolumes) Protect(ctx context.Context, names ...string) error {
	defer f.own.locks.Lock(adoptedProtectorName(""))() // Pods that share a volume start at the same time
	helpers, err := f.own.engine.List(ctx, engine.LabelHelper)
	if err != nil {
		return err
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if !slices.ContainsFunc(helpers, func(c container.Summary) bool {
			return c.Labels[engine.LabelHelper] == adoptedProtectorName(name) && c.State == container.StateRunning
		}) {
			err = errors.Join(err, f.protect(ctx, name))
		}
	}
	return err
}

func (f foreignVolumes) protect(ctx context.Context, name string) error {
	v, err := f.own.engine.InspectVolume(ctx, name)
	if v != nil && isPrunable(v) { // For a volume that is gone, the engine would create an empty one.
		_, err = f.own.helpers.Start(ctx, adoptedProtectorName(name), name, container.RestartPolicyAlways)
	}
	if err != nil {
		return fmt.Errorf("cannot protect volume %s from docker volume prune: %w", name, err)
	}
	return nil
}

// Unprotect implements volume.Foreign.
func (f foreignVolumes) Unprotect(ctx context.Context, name string) error {
	return f.own.helpers.RemoveNamed(ctx, adoptedProtectorName(name))
}
