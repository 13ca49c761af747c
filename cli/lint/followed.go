package lint

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/commits"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/manifest/load"
)

// asFollowed returns a tree as a part of the cluster that follows its repository, or else the tree itself.
func (o *lintOptions) asFollowed(
	cmd *cobra.Command, loader *load.Loader, tree load.Tree, dir string,
) (load.Tree, error) {
	finder := commits.ApplicationFinder{Connection: &o.Connection, Fetcher: o.fetcher, Submodule: o.submodule}
	app, err := finder.Find(cmd.Context(), tree, dir)
	if app == nil {
		return tree, err
	}
	repo := output.OneLine(app.Status.Repo)
	fmt.Fprintf(cmd.ErrOrStderr(), "Validating this repository as the submodule %s of %s\n", app.Name, repo)
	return app.InCluster(cmd.Context(), loader)
}
