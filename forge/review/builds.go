package review

import (
	"context"
	"strings"

	"github.com/mainstay-cluster/mainstay/gitsync/merge"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// changedBuildFiles returns the files in which a planned build differs from the cluster's, or nil if that is not known.
func (r *reviewer) changedBuildFiles(
	ctx context.Context, view state.Reader, merged merge.Result, inputs remote.Fetcher, planned load.BuildIn,
) []string {
	cluster := tables.Cluster(view)
	if cluster == nil || planned.Build == nil {
		return nil
	}
	live, isLive := state.Get[*object.ImageBuild](view, state.KeyOf(planned.Build))
	active, isActive := state.Get[*object.Revision](view, state.Key{Name: cluster.Status.Revision})
	if !isLive || !isActive {
		return nil
	}
	trees := r.openTrees(view, cluster.Status.Path)
	defer trees.Close()
	tree, err := trees.Of(ctx, &active.Spec, merged.Objects)
	if err != nil {
		return nil
	}
	files := r.loader.ChangedBuildFiles(ctx, load.BuildIn{Tree: remote.WithFetcher(tree, inputs), Build: live}, planned)
	for i, name := range files {
		files[i] = strings.TrimPrefix(name, active.Spec.Pin(r.Git.Submodule()).Path+"/")
	}
	return files
}

func imageText(c plan.ImageChange) string { return codeSpan(c.Title()) + ": " + c.Describe(codeSpan) }
