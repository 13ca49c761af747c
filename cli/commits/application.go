package commits

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/fetch"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// clusterTimeout is how long a command waits for a cluster that it may not need.
const clusterTimeout = 2 * time.Second

// Application is a clone of a followed repository, in the cluster that follows it.
type Application struct {
	Running
	Name string    // of its submodule
	Own  load.Tree // the files of the clone
}

// ApplicationFinder tells a command that also works without a cluster whether it runs in a followed repository.
type ApplicationFinder struct {
	Connection *client.Connection
	Fetcher    *fetch.User
	Submodule  string // the value of --submodule
}

// Find returns nil unless a cluster is known to follow the tree in dir.
func (f ApplicationFinder) Find(ctx context.Context, tree load.Tree, dir string) (*Application, error) {
	_, missing := os.Stat(filepath.Join(dir, source.ClusterFile))
	whole, subdir := tree.Whole()
	mayBeFollowed := missing != nil && subdir == "" && !f.Fetcher.Offline
	if !mayBeFollowed && f.Submodule == "" {
		return nil, nil
	}
	running, err := f.askCluster(ctx)
	switch {
	case err != nil && f.Submodule == "":
		return nil, nil
	case err != nil:
		return nil, err
	}
	name, err := ChooseSubmodule(dir, f.Submodule, running.Status)
	if name == "" {
		return nil, err
	}
	running.Dir, running.Fetcher = dir, f.Fetcher
	return &Application{Running: running, Name: name, Own: whole}, nil
}

func (f ApplicationFinder) askCluster(ctx context.Context) (running Running, err error) {
	ctx, cancel := context.WithTimeout(client.WithOptionalReads(ctx), clusterTimeout)
	defer cancel()
	c, err := f.Connection.Open()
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

// InCluster returns the cluster's files with those of the clone, and prepares a loader for them.
func (a *Application) InCluster(ctx context.Context, loader *load.Loader) (load.Tree, error) {
	loader.OwnURLs, loader.LocalBranch = []string{a.Status.Repo}, a.Status.Branch
	return a.With(ctx, a.Name, a.Own)
}
