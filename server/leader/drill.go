package leader

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/backup"
	"github.com/mainstay-cluster/mainstay/controllers/certificate/issuer"
	"github.com/mainstay-cluster/mainstay/controllers/cronjob"
	"github.com/mainstay-cluster/mainstay/controllers/externalsecret"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/sched"
	"github.com/mainstay-cluster/mainstay/state"
)

// RunDrill replaces Run in a recovery drill, whose containers get the cluster id id. declared may be nil.
//
// It starts only what a recovery needs, so a loop that is added to Run stays out of drills. Controllers are safe to
// run, because they write only to the store.
func (r *Runner) RunDrill(ctx context.Context, id string, declared *object.Cluster) error {
	r.CaughtUp.Store(true)
	r.commits = sched.NewCommits()
	nodeHeartbeats := r.Heartbeats.BeginTerm()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return r.Store.Commit(ctx, r.Raft) })
	g.Go(func() error {
		if err := r.beginDrill(ctx, id, declared); err != nil {
			return err
		}
		if err := r.syncOnce(ctx); err != nil {
			return err
		}
		g.Go(func() error { return sched.Run(ctx, r.Store, r.commits, r.Log, r.Metrics.sched) })
		r.startOperators(ctx, g, externalsecret.Operator(r.Store, r.ExternalSecrets, r.Log))
		issuers := r.Issuers
		issuers.CANetwork = nil // a drill asks no ACME CA
		r.startOperators(ctx, g, issuer.Operators(r.Store, issuers, r.Log)...)
		for _, c := range Controllers(nodeHeartbeats) {
			if c.Name != cronjob.Controller().Name && c.Name != backup.Controller().Name {
				g.Go(func() error { return c.Run(ctx, r.Store, r.Log, r.Metrics.engine) })
			}
		}
		return nil
	})
	return g.Wait()
}

// beginDrill records the cluster, and waits for its only node.
func (r *Runner) beginDrill(ctx context.Context, id string, declared *object.Cluster) error {
	if err := r.Store.WaitForLeadership(ctx); err != nil {
		return err
	}
	err := r.Store.Mutate(ctx, func(tx *state.Txn) {
		if state.Len[*object.Cluster](tx) == 0 {
			cluster := r.newCluster(gitsync.DerivedClusterID(r.Git), declared)
			cluster.Status.ID = id
			tx.Create(cluster)
		}
	})
	if err != nil {
		return fmt.Errorf("record the cluster: %w", err)
	}
	if _, err := r.beginTerm(ctx); err != nil {
		return err
	}
	return r.Store.Await(ctx, func(s state.Reader) bool { return state.Len[*corev1.Node](s) > 0 })
}

// syncOnce activates or rejects the head of the branch, and ignores later commits.
func (r *Runner) syncOnce(ctx context.Context) error {
	git := r.Git
	git.ClusterKeys = r.Issuers.Keys
	hasRevision := func(s state.Reader) bool { return state.Len[*object.Revision](s) > 0 }
	ctx, cancel := context.WithCancelCause(ctx)
	var g errgroup.Group
	g.Go(func() error {
		defer cancel(nil)
		return r.Store.Await(ctx, hasRevision)
	})
	defer r.repoCache.lockForLeader()()
	cancel(gitsync.Follow(ctx, git, r.Store, r.Metrics.git, r.Log))
	return g.Wait()
}
