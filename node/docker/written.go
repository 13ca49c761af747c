package docker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/mount"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/volume"
)

// maxScannedFiles bounds how long a volume delays a container's restart: about 2 s on an idle host. Unlike a time
// limit, it gives the same result on a busy one.
const maxScannedFiles = 500_000

// HasWritten implements runtime.Engine.
func (sp *statsProvider) HasWritten(
	ctx context.Context, uid types.UID, id string, since time.Time, skipped []string,
) (bool, error) {
	podDir, err := sp.volumes.PodDir(string(uid))
	if err != nil {
		return false, err
	}
	c, err := sp.engine.Inspect(ctx, id)
	if err != nil {
		return false, err
	}
	for _, m := range c.Mounts {
		isPodsOwn := strings.HasPrefix(m.Source, podDir) && !strings.HasPrefix(m.Source, volume.SubPathsDir(podDir))
		isScratch := m.Type == mount.TypeTmpfs || isPodsOwn
		isMountedAt := func(path string) bool { return containerPath(path) == m.Destination }
		if !m.RW || isScratch || slices.ContainsFunc(skipped, isMountedAt) {
			continue
		}
		if m.Type != mount.TypeBind {
			return false, fmt.Errorf("only the engine mounts the volume at %s", m.Destination)
		}
		if changed, err := host.HasChangedSince(ctx, m.Source, since, maxScannedFiles); changed || err != nil {
			return changed, err
		}
	}
	return false, nil
}
