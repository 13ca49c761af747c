package docker

import (
	"context"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// frozenFile, in the data directory, lists the cgroups that are frozen.
const frozenFile = "frozen"

// freezer implements runtime.Freezer. It writes to the containers' cgroups itself. Only the engine could undo a
// `docker pause`, so a Pod would stay frozen for as long as the engine hangs.
type freezer struct {
	engine *engine.Client
	lister *podLister
	root   string // see Config.Root
	record string // the path of frozenFile
}

// Freeze implements runtime.Engine.
func (f *freezer) Freeze(ctx context.Context, claim types.NamespacedName, limit time.Duration) (func() error, error) {
	suspend := func(ctx context.Context, ids []string) (func() error, error) {
		var groups []host.Cgroup
		for _, id := range ids {
			c, err := f.engine.Inspect(ctx, id)
			if err != nil {
				return nil, err
			}
			if c.State.Running {
				groups = append(groups, host.FindCgroup(f.root, id, c.State.Pid))
			}
		}
		return host.Freeze(ctx, groups, limit, f.record)
	}
	backend := runtime.FreezeBackend{Pods: f.lister.Pods, SessionContainers: f.sessionContainers, Suspend: suspend}
	return f.engine.Freezes.Freeze(ctx, claim, limit, backend)
}

func (f *freezer) sessionContainers(ctx context.Context, pod types.UID) (ids []string, err error) {
	list, err := f.engine.List(ctx, labelDebug, engine.LabelUID+"="+string(pod))
	for _, c := range list {
		if isDebug(c) {
			ids = append(ids, c.ID)
		}
	}
	return ids, err
}

// FrozenSince implements runtime.Engine.
func (f *freezer) FrozenSince(id string, since time.Time) bool {
	return f.engine.Freezes.FrozenSince(id, since)
}
