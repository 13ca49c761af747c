package preview

import (
	"context"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
)

// changedBuildFiles returns the files in which a planned build differs from the cluster's. It returns nil if the user's
// clone lacks the active commit.
func changedBuildFiles(
	ctx context.Context, c *client.Client, in planInput, target *planTarget, planned *object.ImageBuild,
) []string {
	active := target.active()
	if active == nil || in.repo == nil || planned == nil {
		return nil
	}
	live, err := client.Get[*object.ImageBuild](ctx, c, planned.Namespace, planned.Name)
	if err != nil {
		return nil
	}
	tree, err := in.treeOf(ctx, target, active.Spec.CommitOf(target.submodule), target.status().Path)
	if err != nil {
		return nil
	}
	loader := load.Loader{Fetcher: in.fetcher, OwnURLs: []string{target.cluster.Status.Repo}}
	before, after := load.BuildIn{Tree: tree, Build: live}, load.BuildIn{Tree: in.tree, Build: planned}
	return loader.ChangedBuildFiles(ctx, before, after)
}
