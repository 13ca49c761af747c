package gitsync

import (
	"context"
	"errors"
	"slices"

	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// LoadDisabledService returns the objects that a Compose project would have in the active commit if one of its services
// were enabled, or the problems that the commit would have. It stores nothing, and may run beside Follow.
func LoadDisabledService(
	ctx context.Context, c Config, view state.Reader, service state.Key,
) (objects []object.Object, problems []object.Problem, err error) {
	active, ok := state.Get[*object.Revision](view, state.Key{Name: tables.LastGoodRevision(view)})
	if !ok {
		return nil, nil, errors.New("no commit is active")
	}
	options := load.Options{
		Decrypt:        true, // this commit has been activated
		Branch:         tables.StatusOf(view, "").Branch,
		Deferrals:      upgrade.Current(view).Deferrals,
		ActiveBuilds:   slices.Collect(state.List[*object.ImageBuild](view, "")),
		EnabledService: service.String(),
	}
	var set load.Set
	err = c.withTree(ctx, view, &active.Spec, func(loader *load.Loader, tree load.Tree) (err error) {
		set, problems, err = loader.LoadWith(ctx, tree, options)
		return err
	})
	for i := range set.Objects {
		if o := &set.Objects[i]; o.IsFromCompose() && o.Object.GetNamespace() == service.Namespace {
			objects = append(objects, o.Object.DeepCopyObject().(object.Object))
		}
	}
	return objects, problems, err
}
