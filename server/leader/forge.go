package leader

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/notify"
	"github.com/mainstay-cluster/mainstay/forge/review"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// startNotifiers starts reporting each commit's progress to the forge and to webhooks.
func (r *Runner) startNotifiers(ctx context.Context, g *errgroup.Group) {
	var listeners []notify.Listener
	for _, hook := range r.Webhooks {
		listeners = append(listeners, hook.Listener())
	}
	if r.Forge.TokenFile != "" {
		listeners = append(listeners, notify.CommitStatuses(r.OpenForge))
		g.Go(func() error { return notify.ReportWaiting(ctx, r.Store, r.OpenForge, r.Log) })
	}
	for _, l := range listeners {
		l.Watchdog = r.Git.Watchdog
		g.Go(func() error { return notify.Run(ctx, r.Store, l, r.Log) })
	}
	g.Go(func() error { return r.warnIfForgeTokenMissing(ctx) })
}

// startPullRequestReviews starts commenting on pull requests with their plans.
func (r *Runner) startPullRequestReviews(ctx context.Context, g *errgroup.Group) {
	if r.Forge.TokenFile == "" {
		return
	}
	repository := r.Git
	repository.PollNow = r.Pulls
	g.Go(func() error {
		return review.Run(ctx, review.Config{
			Git:     repository,
			Cluster: MeasuredSimulation(r.Usage),
			Forge:   r.OpenForge,
			Log:     r.Log,
		}, r.Store)
	})
}

var errNoCluster = errors.New("the cluster is not initialized yet")

// OpenForge is a forge.Opener. Without a token, the forge's calls fail.
func (r *Runner) OpenForge(submodule string) (forge.Forge, error) {
	cluster := tables.Cluster(r.Store.View())
	if cluster == nil {
		return nil, errNoCluster
	}
	return r.Forge.Open(forge.AddressOf(cluster, submodule), cluster.Status.Store)
}

// missingTokenMessage is the message shown when the repository is on a forge but the servers have no token for it.
const missingTokenMessage = "commit statuses and pull request plans are disabled, " +
	"because the servers have no --forge-token: see docs/guides/pull-requests.md"

// warnIfForgeTokenMissing tells users, once, that a token would let the cluster report to the forge. It emits an Event,
// which `mainstay status` shows for an hour, and sets a condition so that the Event is not repeated.
func (r *Runner) warnIfForgeTokenMissing(ctx context.Context) error {
	known := func(view state.Reader) bool {
		cluster := tables.Cluster(view)
		return cluster != nil && cluster.Status.Repo != ""
	}
	if err := r.Store.Await(ctx, known); err != nil {
		return err
	}
	err := r.Store.Mutate(ctx, func(tx *state.Txn) {
		cluster := tables.Cluster(tx)
		if r.Forge.TokenFile != "" || forge.AddressOf(cluster, "").Kind == "" {
			tables.RemoveClusterCondition(tx, object.ForgeTokenMissing)
		} else if !apimeta.IsStatusConditionTrue(cluster.Status.Conditions, object.ForgeTokenMissing) {
			reportMissingToken(tx)
		}
	})
	if err != nil {
		r.Log.Debug("cannot record whether the Git host's token is missing", "err", err) // the next leader tries again
	}
	return nil
}

func reportMissingToken(tx *state.Txn) {
	tables.SetClusterCondition(tx, metav1.Condition{
		Type:    object.ForgeTokenMissing,
		Status:  metav1.ConditionTrue,
		Reason:  "NoToken",
		Message: missingTokenMessage,
	})
	event.For(tx, tables.Cluster(tx), "announce", time.Now()).Warning("NoForgeToken", missingTokenMessage)
}
