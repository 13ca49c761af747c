package engine

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/docker/docker/api/types/container"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/node/runtime/keyedmutex"
)

// A container's generated name holds its last restart and its size. While it has an alias instead, a file holds the
// generated name. The file is written before the rename, and counts only while the container has an alias. So an agent
// may die between the two.

// namesDir is the directory in the data directory with these files, named by the IDs of their containers.
const namesDir = "names"

// nameFiles stores generated names. It caches nothing, because node.Fallback writes them too.
type nameFiles struct {
	Dir   string
	Locks keyedmutex.Map // by ID; held while a container's name or file is changed
}

// get returns "" for a container that has never had an alias.
func (n *nameFiles) get(id string) string {
	name, _ := os.ReadFile(filepath.Join(n.Dir, id)) // engine.generatedName can do without it
	return string(name)
}

func (n *nameFiles) Set(id, name string) error {
	if err := os.MkdirAll(n.Dir, 0o700); err != nil {
		return err
	}
	return atomicfile.ReplaceFile(filepath.Join(n.Dir, id), []byte(name))
}

// IDs returns the containers that have a file.
func (n *nameFiles) IDs() (ids []string) {
	files, _ := os.ReadDir(n.Dir) // it exists only after the first alias
	for _, file := range files {
		if !strings.Contains(file.Name(), ".") { // a temporary file
			ids = append(ids, file.Name())
		}
	}
	return ids
}

// Find returns the ID of the container that has given up a generated name for an alias, or "".
func (n *nameFiles) Find(name string) string {
	for _, id := range n.IDs() {
		if stored := n.get(id); stored == name || strings.HasPrefix(stored, name+"_") {
			return id
		}
	}
	return ""
}

// ForgetMissing deletes the files of containers that a list lacks. ids must be older than the list.
func (n *nameFiles) ForgetMissing(ids []string, isListed map[string]bool) {
	for _, id := range ids {
		if !isListed[id] {
			_ = os.Remove(filepath.Join(n.Dir, id)) // otherwise the next list tries again
		}
	}
}

// AliasOf returns runtime.Container.Alias for a listed container.
func AliasOf(c *container.Summary) string {
	name := ForeignName(*c)
	if _, _, isGenerated := ParseName("/"+name, c.Labels); isGenerated || name == c.ID {
		return ""
	}
	return name
}

// IsComposeContainer reports whether a container runs a Compose service. Only those get aliases.
func IsComposeContainer(labels map[string]string) bool {
	return strings.HasSuffix(labels[ComposeProjectLabel], ProjectSuffix) && labels[LabelContainer] != SandboxName
}

// GeneratedName returns the name that an inspected container would have without an alias, with its leading slash.
func (e *Client) GeneratedName(c *container.InspectResponse) string {
	if c.Config == nil {
		return c.Name
	}
	labels := c.Config.Labels
	_, ours := e.Identify(labels)
	if _, _, isGenerated := ParseName(c.Name, labels); isGenerated || !ours {
		return c.Name
	}
	if stored := e.Names.get(c.ID); stored != "" {
		return "/" + stored
	}
	if IsComposeContainer(labels) {
		return "/" + recoveredName(c)
	}
	return c.Name
}

// recoveredName takes the place of a file that was lost with the data directory. The engine knows the last start and
// the limits, which is enough to leave the container running as it is. Only the count of its restarts is lost.
func recoveredName(c *container.InspectResponse) string {
	labels := c.Config.Labels
	last := Restart{At: ParseTime(c.State.StartedAt)}
	_, _ = fmt.Sscan(labels[LabelAttempt]+" "+labels[LabelRetries], &last.Attempt, &last.Retries) // both default to 0
	name := NameFromLabels(labels) + last.Suffix()
	spec := ContainerOf(StoredSpecIn(c.Config).Pod, labels[LabelContainer])
	if spec == nil {
		return name
	}
	size, created := *spec.Resources.DeepCopy(), DockerResources(spec.Resources)
	if now := c.HostConfig.Memory; created.Memory > 0 && now > 0 && now != created.Memory {
		setLimit(size, corev1.ResourceMemory, *resource.NewQuantity(now, resource.BinarySI))
	}
	if now := c.HostConfig.CPUQuota; created.CPUQuota > 0 && now > 0 && now != created.CPUQuota {
		setLimit(size, corev1.ResourceCPU, *resource.NewMilliQuantity(now*milli/quotaPeriod, resource.DecimalSI))
	}
	if SizeSuffix(size) == SizeSuffix(spec.Resources) {
		return name
	}
	return name + SizeSuffix(size)
}

// setLimit changes an existing limit, and lowers a request that exceeds it.
func setLimit(size corev1.ResourceRequirements, name corev1.ResourceName, limit resource.Quantity) {
	size.Limits[name] = limit
	if limit.Cmp(size.Requests[name]) < 0 {
		size.Requests[name] = limit
	}
}

// SetGeneratedName changes a container's generated name. The container keeps its alias, unless the file cannot be
// written: a full disk must not prevent a restart.
func (e *Client) SetGeneratedName(ctx context.Context, id, name string) error {
	defer e.Names.Locks.Lock(id)()
	defer e.Cache.Invalidate(id)
	c, err := e.InspectAsNamed(ctx, id)
	if err != nil {
		return err
	}
	hasAlias := e.GeneratedName(&c) != c.Name
	if hasAlias && e.Names.Set(id, name) == nil {
		return nil
	}
	return e.Rename(ctx, id, name)
}
