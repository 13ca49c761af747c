package docker

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/keyedmutex"
)

// A container's generated name holds its last restart and its size. While it has an alias instead, a file holds the
// generated name. The file is written before the rename, and counts only while the container has an alias. So an agent
// may die between the two.

// namesDir is the directory in Config.DataDir with these files, named by the IDs of their containers.
const namesDir = "names"

// nameFiles stores generated names. It caches nothing, because node.Fallback writes them too.
type nameFiles struct {
	dir   string
	locks keyedmutex.Map // by ID; held while a container's name or file is changed
}

// get returns "" for a container that has never had an alias.
func (n *nameFiles) get(id string) string {
	name, _ := os.ReadFile(filepath.Join(n.dir, id)) // engine.generatedName can do without it
	return string(name)
}

func (n *nameFiles) set(id, name string) error {
	if err := os.MkdirAll(n.dir, 0o700); err != nil {
		return err
	}
	return atomicfile.ReplaceFile(filepath.Join(n.dir, id), []byte(name))
}

// ids returns the containers that have a file.
func (n *nameFiles) ids() (ids []string) {
	files, _ := os.ReadDir(n.dir) // it exists only after the first alias
	for _, file := range files {
		if !strings.Contains(file.Name(), ".") { // a temporary file
			ids = append(ids, file.Name())
		}
	}
	return ids
}

// find returns the ID of the container that has given up a generated name for an alias, or "".
func (n *nameFiles) find(name string) string {
	for _, id := range n.ids() {
		if stored := n.get(id); stored == name || strings.HasPrefix(stored, name+"_") {
			return id
		}
	}
	return ""
}

// forgetMissing deletes the files of containers that a list lacks. ids must be older than the list.
func (n *nameFiles) forgetMissing(ids []string, isListed map[string]bool) {
	for _, id := range ids {
		if !isListed[id] {
			_ = os.Remove(filepath.Join(n.dir, id)) // otherwise the next list tries again
		}
	}
}

// aliasOf returns runtime.Container.Alias for a listed container.
func aliasOf(c *container.Summary) string {
	name := foreignName(*c)
	if _, _, isGenerated := parseName("/"+name, c.Labels); isGenerated || name == c.ID {
		return ""
	}
	return name
}

// isComposeContainer reports whether a container runs a Compose service. Only those get aliases.
func isComposeContainer(labels map[string]string) bool {
	return strings.HasSuffix(labels[composeProjectLabel], projectSuffix) && labels[labelContainer] != sandboxName
}

// generatedName returns the name that an inspected container would have without an alias, with its leading slash.
func (e *engine) generatedName(c *container.InspectResponse) string {
	if c.Config == nil {
		return c.Name
	}
	labels := c.Config.Labels
	_, ours := e.identify(labels)
	if _, _, isGenerated := parseName(c.Name, labels); isGenerated || !ours {
		return c.Name
	}
	if stored := e.names.get(c.ID); stored != "" {
		return "/" + stored
	}
	if isComposeContainer(labels) {
		return "/" + recoveredName(c)
	}
	return c.Name
}

// recoveredName takes the place of a file that was lost with the data directory. The engine knows the last start and
// the limits, which is enough to leave the container running as it is. Only the count of its restarts is lost.
func recoveredName(c *container.InspectResponse) string {
	labels := c.Config.Labels
	last := restart{at: parseTime(c.State.StartedAt)}
	_, _ = fmt.Sscan(labels[labelAttempt]+" "+labels[labelRetries], &last.attempt, &last.retries) // both default to 0
	name := nameFromLabels(labels) + last.suffix()
	spec := containerOf(storedSpecIn(c.Config).pod, labels[labelContainer])
	if spec == nil {
		return name
	}
	size, created := *spec.Resources.DeepCopy(), dockerResources(spec.Resources)
	if now := c.HostConfig.Memory; created.Memory > 0 && now > 0 && now != created.Memory {
		setLimit(size, corev1.ResourceMemory, *resource.NewQuantity(now, resource.BinarySI))
	}
	if now := c.HostConfig.CPUQuota; created.CPUQuota > 0 && now > 0 && now != created.CPUQuota {
		setLimit(size, corev1.ResourceCPU, *resource.NewMilliQuantity(now*milli/quotaPeriod, resource.DecimalSI))
	}
	if sizeSuffix(size) == sizeSuffix(spec.Resources) {
		return name
	}
	return name + sizeSuffix(size)
}

// setLimit changes an existing limit, and lowers a request that exceeds it.
func setLimit(size corev1.ResourceRequirements, name corev1.ResourceName, limit resource.Quantity) {
	size.Limits[name] = limit
	if limit.Cmp(size.Requests[name]) < 0 {
		size.Requests[name] = limit
	}
}

// setGeneratedName changes a container's generated name. The container keeps its alias, unless the file cannot be
// written: a full disk must not prevent a restart.
func (e *engine) setGeneratedName(ctx context.Context, id, name string) error {
	defer e.names.locks.Lock(id)()
	defer e.cache.invalidate(id)
	c, err := e.inspectAsNamed(ctx, id)
	if err != nil {
		return err
	}
	hasAlias := e.generatedName(&c) != c.Name
	if hasAlias && e.names.set(id, name) == nil {
		return nil
	}
	return e.rename(ctx, id, name)
}

// SetAlias implements runtime.Engine.
func (cm *containerManager) SetAlias(ctx context.Context, id, alias string) error {
	e := cm.engine
	defer e.names.locks.Lock(id)()
	c, err := e.inspectAsNamed(ctx, id)
	if ignoreNotFound(err) != nil {
		return err
	}
	if err != nil || c.Config.Labels[labelCluster] != e.cluster {
		return fmt.Errorf("rename container %s: %w", id, runtime.ErrNotFound)
	}
	generated := strings.TrimPrefix(e.generatedName(&c), "/")
	name := alias
	if alias == "" {
		name = generated
	} else if err := e.names.set(id, generated); err != nil {
		return fmt.Errorf("save the name of container %s: %w", id, err)
	}
	if c.Name == "/"+name {
		return nil
	}
	err = e.rename(ctx, id, name)
	if cerrdefs.IsConflict(err) {
		return fmt.Errorf("rename container %s to %s: %w", id, name, runtime.ErrNameInUse)
	}
	return err
}
