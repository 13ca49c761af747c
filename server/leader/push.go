package leader

import (
	"context"
	"errors"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/datadir"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/simulate"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// awaitPush waits for the first push to a new cluster that hosts its own repository. That push creates the Cluster: see
// ValidatePush.
func (r *Runner) awaitPush(ctx context.Context) (*object.Cluster, error) {
	status := gitsync.UnreadableStatus(r.Git, errors.New("nothing has been pushed yet: "+
		"run `mainstay token create --role push` for a token and instructions"))
	r.Members.RepositoryProblem.Store(&status)
	defer r.Members.RepositoryProblem.Store(nil)
	r.Log.Info("waiting for the first push to initialize the cluster: run `mainstay token create --role push`")
	if err := r.Store.Await(ctx, func(view state.Reader) bool { return tables.Cluster(view) != nil }); err != nil {
		return nil, err
	}
	cluster := tables.Cluster(r.Store.View())
	r.Log.Info("new cluster", "cluster", cluster.Name)
	return cluster, nil
}

// ValidatePush returns what this server, as the leader, would do if a pushed commit were the head of the branch.
func (r *Runner) ValidatePush(ctx context.Context, pushed gitsync.Proposal) (gitsync.DryRunResult, error) {
	pushed.NewCluster = r.newCluster
	result, err := pushed.DryRun(ctx, r.Git, r.Store, r.Metrics.git, r.Log)
	if err == nil && result.NewCluster != nil && len(result.Problems) == 0 {
		err = datadir.MarkInitialized(r.DataDir)
	}
	return result, err
}

// PredictPush simulates what applying a validated commit would do to the cluster's Pods and data.
func (r *Runner) PredictPush(ctx context.Context, v gitsync.DryRunResult) (effect.Report, error) {
	commit := simulate.Commit{Deletes: v.Deletes, Transfers: v.Transfers, Intent: v.Intent}
	return simulate.Run(ctx, r.Store.View(), MeasuredSimulation(r.Usage), v.Desired, commit)
}
