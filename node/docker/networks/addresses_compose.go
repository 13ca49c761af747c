package networks

import (
	"context"
	"slices"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/network/ambassador"
)

// maxReleasedAddresses bounds the addressBook on a host where projects come and go.
const maxReleasedAddresses = 1000

// noteRunningCompose saves the addresses of the containers that Compose runs. The engine forgets them when they stop,
// and a user may stop a project before pushing it.
func (as *ambassadorSync) noteRunningCompose(ctx context.Context, specs map[ambassador.Key]ambassador.Spec) error {
	ofServices := filters.NewArgs(filters.Arg("label", engine.ComposeOneOffLabel+"=False"))
	running, err := as.engine.ListForeign(ctx, container.ListOptions{Filters: ofServices})
	if err != nil {
		return err
	}
	as.addresses.noteCompose(running, specs, time.Now())
	as.addresses.save()
	return nil
}

// noteCompose updates the entries that no service wants from all running containers of Compose.
func (b *addressBook) noteCompose(
	running []container.Summary, specs map[ambassador.Key]ambassador.Spec, now time.Time,
) {
	for _, e := range b.entries {
		if e.ComposeRuns {
			e.ComposeRuns, e.ReleasedAt = false, now
		}
	}
	for _, c := range running {
		if c.NetworkSettings == nil {
			continue
		}
		project, service := c.Labels[engine.ComposeProjectLabel], c.Labels[engine.ComposeServiceLabel]
		for name, settings := range c.NetworkSettings.Networks {
			address := engine.ParseAddr(settings.IPAddress)
			if name == network.NetworkBridge || !address.IsValid() { // the default bridge has no names
				continue
			}
			e := b.firstOrNew(func(e *addressEntry) bool { return e.isOf(name, project, service) })
			if specs[e.Key].Joins {
				continue
			}
			e.Network, e.Project, e.Service = name, project, service
			e.Address, e.Holder = address, c.ID
			e.ComposeRuns, e.ReleasedAt = true, time.Time{}
		}
	}
	b.dropOldestReleased()
}

func (b *addressBook) dropOldestReleased() {
	released := slices.DeleteFunc(slices.Clone(b.entries), func(e *addressEntry) bool { return e.ReleasedAt.IsZero() })
	slices.SortFunc(released, func(a, b *addressEntry) int { return a.ReleasedAt.Compare(b.ReleasedAt) })
	oldest := released[:max(len(released)-maxReleasedAddresses, 0)]
	b.entries = slices.DeleteFunc(b.entries, func(e *addressEntry) bool { return slices.Contains(oldest, e) })
}

// noteStoppedCompose fills in the first entry of a service whose container Compose had stopped before the agent saw it.
// The engine has forgotten that address.
func (as *ambassadorSync) noteStoppedCompose(ctx context.Context, e *addressEntry) error {
	if e.Holder != "" {
		return nil
	}
	filter := filters.NewArgs(
		filters.Arg("label", engine.ComposeProjectLabel+"="+e.Project),
		filters.Arg("label", engine.ComposeServiceLabel+"="+e.Service),
		filters.Arg("label", engine.ComposeOneOffLabel+"=False"),
	)
	ctx, endCall := engine.BeginCall(ctx, engine.ReadTimeout, "list the containers of Compose")
	list, err := as.engine.API().ContainerList(ctx, container.ListOptions{All: true, Filters: filter})
	for _, c := range list {
		wasOnNetwork := c.NetworkSettings != nil && c.NetworkSettings.Networks[e.Network] != nil
		if wasOnNetwork && c.State == container.StateExited && c.Labels[engine.LabelCluster] == "" {
			e.Holder = c.ID
		}
	}
	return endCall(err)
}
