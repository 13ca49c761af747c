package lint

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/commits"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// clusterTimeout is how long lint waits for a cluster that it may not need.
const clusterTimeout = 2 * time.Second

// asFollowed returns a tree as a part of the cluster that follows its repository, or else the tree itself.
func (o *lintOptions) asFollowed(
	cmd *cobra.Command, loader *load.Loader, tree load.Tree, dir string,
) (load.Tree, error) {
	_, missing := os.Stat(filepath.Join(dir, source.ClusterFile))
	whole, subdir := tree.Whole()
	mayBeFollowed := missing != nil && subdir == "" && !o.fetcher.Offline
	if !mayBeFollowed && o.submodule == "" {
		return tree, nil
	}
	running, err := o.askCluster(cmd.Context())
	switch {
	case err != nil && o.submodule == "":
		return tree, nil
	case err != nil:
		return nil, err
	}
	submodule, err := commits.ChooseSubmodule(dir, o.submodule, running.Status)
	if submodule == "" {
		return tree, err
	}
	repo := output.OneLine(running.Status.Repo)
	fmt.Fprintf(cmd.ErrOrStderr(), "Validating this repository as the submodule %s of %s\n", submodule, repo)
	loader.OwnURLs, loader.LocalBranch = []string{running.Status.Repo}, running.Status.Branch
	running.Dir, running.Fetcher = dir, o.fetcher
	return running.Tree(cmd.Context(), submodule, whole)
}

func (o *lintOptions) askCluster(ctx context.Context) (running commits.Running, err error) {
	ctx, cancel := context.WithTimeout(client.WithOptionalReads(ctx), clusterTimeout)
	defer cancel()
	c, err := o.Open()
	if err != nil {
		return running, err
	}
	cluster, err := client.Cluster(ctx, c, nil)
	running.Status = &cluster.Status
	if err != nil || len(cluster.Status.Followed) == 0 {
		return running, err
	}
	active, err := client.Get[*object.Revision](ctx, c, "", cluster.Status.Revision)
	if err == nil {
		running.Spec = active.Spec
	}
	return running, err
}
