package duties

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/announce"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/review"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/event"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// announce starts reporting each commit's progress to the forge and to webhooks.
func (d *Duties) announce(ctx context.Context, g *errgroup.Group) {
	var listeners []announce.Listener
	for _, hook := range d.Webhooks {
		listeners = append(listeners, hook.Listener())
	}
	if d.Forge.TokenFile != "" {
		listeners = append(listeners, announce.Checks(d.OpenForge))
	}
	for _, l := range listeners {
		g.Go(func() error { return announce.Run(ctx, d.Store, l, d.Log) })
	}
	g.Go(func() error { return d.mentionForge(ctx) })
}

// review starts commenting on pull requests with their plans.
func (d *Duties) review(ctx context.Context, g *errgroup.Group) {
	if d.Forge.TokenFile == "" {
		return
	}
	repository := d.Git
	repository.CacheDir += "-pulls" // a second copy, with history; the first holds only the newest commit
	repository.Look = d.Pulls
	g.Go(func() error {
		return review.Run(ctx, review.Config{
			Git:     repository,
			Cluster: Simulated(),
			Forge:   d.OpenForge,
			Log:     d.Log,
		}, d.Store)
	})
}

var errNoCluster = errors.New("the cluster is not known yet")

// OpenForge returns the forge that hosts the repository, according to the current mainstay.yaml and the repository's
// location. Without a token, the forge's calls fail.
func (d *Duties) OpenForge() (forge.Forge, error) {
	cluster := tables.Cluster(d.Store.View())
	if cluster == nil {
		return nil, errNoCluster
	}
	return d.Forge.Open(forgeOf(cluster), cluster.Status.Store)
}

func forgeOf(cluster *object.Cluster) forge.Address {
	declared := object.ForgeSpec{}
	if cluster.Spec.Forge != nil {
		declared = *cluster.Spec.Forge
	}
	return forge.Find(cluster.Status.Repo, declared.Kind, declared.URL)
}

// silence is the message shown when the repository is on a forge but the servers have no token for it.
const silence = "no commit gets a check and no pull request a plan, because the servers have no --forge-token: " +
	"docs/pull-requests.md tells how to make one"

// mentionForge tells users, once, that a token would let the cluster report to the forge. It emits an Event, which
// `mainstay status` shows for an hour, and sets a condition so that the Event is not repeated.
func (d *Duties) mentionForge(ctx context.Context) error {
	known := func(r state.Reader) bool {
		cluster := tables.Cluster(r)
		return cluster != nil && cluster.Status.Repo != ""
	}
	if err := d.Store.Await(ctx, known); err != nil {
		return err
	}
	_, err := d.Store.Update(ctx, func(tx *state.Txn) error {
		cluster := tables.Cluster(tx)
		silent := d.Forge.TokenFile == "" && forgeOf(cluster).Kind != ""
		if silent == apimeta.IsStatusConditionTrue(cluster.Status.Conditions, object.ForgeSilent) {
			return nil
		}
		mention(tx, cluster, silent)
		return nil
	})
	if err != nil {
		d.Log.Debug("mention the forge", "err", err) // the next leader tries again
	}
	return nil
}

func mention(tx *state.Txn, cluster *object.Cluster, silent bool) {
	changed := cluster.DeepCopy()
	apimeta.RemoveStatusCondition(&changed.Status.Conditions, object.ForgeSilent)
	if silent {
		apimeta.SetStatusCondition(&changed.Status.Conditions, metav1.Condition{
			Type:               object.ForgeSilent,
			Status:             metav1.ConditionTrue,
			Reason:             "NoToken",
			Message:            silence,
			LastTransitionTime: metav1.NewTime(time.Now().Truncate(time.Second)),
		})
	}
	tx.Require(cluster) // others write its status, too
	tx.SetStatus(changed)
	if silent {
		event.Emit(tx, event.Event{
			About:   cluster,
			From:    "announce",
			Type:    corev1.EventTypeWarning,
			Reason:  "NoForgeToken",
			Message: silence,
		}, time.Now())
	}
}
