package gitsync

import (
	"context"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/state"
)

// findBuildFiles sets the changed files of each ImageBuild, if the active commit can still be read. It fetches nothing.
func (l *commitLoader) findBuildFiles(ctx context.Context, trees *Trees, c *loadedCommit, tree load.Tree) {
	view := trees.view
	byImage := map[string][]string{}
	for i := range c.desired {
		next, isBuild := c.desired[i].Object.(*object.ImageBuild)
		if !isBuild {
			continue
		}
		live, isLive := state.Get[*object.ImageBuild](view, state.KeyOf(next))
		if !isLive || live.Spec.Resolved.Context.Digest == next.Spec.Resolved.Context.Digest {
			continue
		}
		files, isKnown := byImage[next.Spec.Resolved.Image]
		if !isKnown {
			active, err := trees.Of(ctx, c.before, c.objects)
			if err != nil {
				return
			}
			before := load.BuildIn{Tree: remote.WithFetcher(active, storedInputs{view: view}), Build: live}
			files = l.loader.ChangedBuildFiles(ctx, before, load.BuildIn{Tree: tree, Build: next})
		}
		c.desired[i].BuildFiles, byImage[next.Spec.Resolved.Image] = files, files
	}
}
