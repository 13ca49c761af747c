package docker

import (
	"context"

	"github.com/mainstay-cluster/mainstay/node/usage"
)

// ContainerUsage implements runtime.Meter. Only the first call for a container involves the engine.
func (r *Runtime) ContainerUsage(ctx context.Context, id string) (usage.Sample, error) {
	return r.meter.Container(id, func() (int, error) {
		c, err := r.inspect(ctx, id)
		if err != nil {
			return 0, err
		}
		return c.State.Pid, nil
	})
}

// NodeUsage implements runtime.Meter.
func (r *Runtime) NodeUsage() (usage.Sample, error) { return r.meter.Node() }
