package duties

import (
	"context"
	"errors"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/server/datadir"
	"github.com/mainstay-cluster/mainstay/simulate"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// awaitPush waits for the first push to a new cluster that hosts its own repository. That push creates the Cluster: see
// Judge.
func (d *Duties) awaitPush(ctx context.Context) (*object.Cluster, error) {
	unread := gitsync.Unread(d.Git, errors.New("nothing has been pushed yet: "+
		"`mainstay token create --role push` makes a token, and says how to push"))
	d.Members.Unread.Store(&unread)
	defer d.Members.Unread.Store(nil)
	d.Log.Info("a new cluster begins with the first push: `mainstay token create --role push` says how")
	if err := d.Store.Await(ctx, func(r state.Reader) bool { return tables.Cluster(r) != nil }); err != nil {
		return nil, err
	}
	cluster := tables.Cluster(d.Store.View())
	d.Log.Info("new cluster", "cluster", cluster.Name)
	return cluster, nil
}

// Judge returns what this server, as the leader, would do if a pushed commit were the head of the branch.
func (d *Duties) Judge(ctx context.Context, pushed gitsync.Proposal) (gitsync.Verdict, error) {
	pushed.Begin = d.newCluster
	verdict, err := pushed.Judge(ctx, d.Git, d.Store, d.Metrics.git, d.Log)
	if err == nil && verdict.Begins != nil && len(verdict.Problems) == 0 {
		err = datadir.MarkBegun(d.DataDir)
	}
	return verdict, err
}

// Foretell simulates what applying a judged commit would do to the cluster's Pods and data.
func (d *Duties) Foretell(ctx context.Context, v gitsync.Verdict) (plan.Report, error) {
	return simulate.Run(ctx, d.Store.View(), Simulated(), v.Desired, simulate.Commit{Deletes: v.Deletes})
}
