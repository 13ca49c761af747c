// Package duties runs the work that only the leader does: it follows the repository, and runs the scheduler and the
// controllers. A new or rebuilt cluster first adopts the Pods that its nodes run. Start at Duties.Run; to add a
// controller, start at Controllers.
package duties

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/mainstay-cluster/mainstay/controllers/autoscaler"
	"github.com/mainstay-cluster/mainstay/controllers/balancer"
	"github.com/mainstay-cluster/mainstay/controllers/certificate"
	"github.com/mainstay-cluster/mainstay/controllers/classes"
	"github.com/mainstay-cluster/mainstay/controllers/cronjob"
	"github.com/mainstay-cluster/mainstay/controllers/daemonset"
	"github.com/mainstay-cluster/mainstay/controllers/declared"
	"github.com/mainstay-cluster/mainstay/controllers/deployment"
	"github.com/mainstay-cluster/mainstay/controllers/disruption"
	"github.com/mainstay-cluster/mainstay/controllers/endpoints"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/garbage"
	"github.com/mainstay-cluster/mainstay/controllers/gateway"
	"github.com/mainstay-cluster/mainstay/controllers/ingress"
	"github.com/mainstay-cluster/mainstay/controllers/job"
	"github.com/mainstay-cluster/mainstay/controllers/nodelife"
	"github.com/mainstay-cluster/mainstay/controllers/ownservice"
	"github.com/mainstay-cluster/mainstay/controllers/prepull"
	"github.com/mainstay-cluster/mainstay/controllers/quota"
	"github.com/mainstay-cluster/mainstay/controllers/replicaset"
	"github.com/mainstay-cluster/mainstay/controllers/revision"
	"github.com/mainstay-cluster/mainstay/controllers/roles"
	"github.com/mainstay-cluster/mainstay/controllers/service"
	"github.com/mainstay-cluster/mainstay/controllers/serviceaccount"
	"github.com/mainstay-cluster/mainstay/controllers/statefulset"
	"github.com/mainstay-cluster/mainstay/controllers/volume"
	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/announce"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/node/usage"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/object/kube"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/sched"
	"github.com/mainstay-cluster/mainstay/server/certificates"
	"github.com/mainstay-cluster/mainstay/server/datadir"
	"github.com/mainstay-cluster/mainstay/server/heartbeats"
	"github.com/mainstay-cluster/mainstay/server/members"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/server/trust"
	"github.com/mainstay-cluster/mainstay/simulate"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// retryRepository is the pause between attempts to read the repository of a new cluster.
const retryRepository = 5 * time.Second

// Controllers returns the controllers that keep the cluster as declared. Plans run the same ones, with beats nil.
func Controllers(beats *nodelife.Heartbeats) []engine.Controller {
	var takeBack revision.TakeBack
	timed := []engine.Controller{cronjob.Frozen()} // in a plan, no Job falls due or expires
	if beats != nil {
		timed = []engine.Controller{cronjob.Controller(), job.Expirer()}
		takeBack = gitsync.TakeBack
	}
	return slices.Concat(
		[]engine.Controller{
			declared.Controller(kube.Default),
			declared.Replacer(),
			declared.Reviver(),
			declared.Results(),
			deployment.Controller(),
			prepull.Controller(),
			replicaset.Controller(),
			replicaset.ReplicationController(),
			daemonset.Controller(),
			statefulset.Controller(),
			job.Controller(),
			service.Controller(),
			balancer.Controller(),
			endpoints.Controller(),
			disruption.Controller(),
			revision.Controller(takeBack),
			certificate.Controller(),
			quota.Controller(),
			roles.Controller(),
			serviceaccount.Controller(),
		},
		classes.Controllers(),
		timed,
		ownservice.Controllers(),
		ingress.Controllers(),
		gateway.Controllers(),
		nodelife.Controllers(beats),
		volume.Controllers(),
		garbage.Controllers(),
	)
}

// Simulated returns the controllers and rules of a cluster, for simulations.
func Simulated() simulate.Cluster {
	return simulate.Cluster{Controllers: Controllers(nil), Rules: gitsync.Rules}
}

// Duties is the work that this server does while it is the leader.
type Duties struct {
	*peers.Peers
	Members *members.Members
	Trust   *trust.Trust
	Beats   *heartbeats.Heartbeats
	Usage   *usage.Table // what nodes report that their Pods use
	Git     gitsync.Config
	DataDir string
	Metrics Metrics

	Forge    *forge.Access       // its TokenFile may be ""
	Pulls    <-chan struct{}     // triggers a check of pull requests; may be nil
	Webhooks []*announce.Webhook // called when a commit's rollout ends

	OnlyNode bool          // this process runs a node; expect no others unless Git declares them
	HadNodes bool          // the CA predates this process, so nodes may have joined already
	Quiet    time.Duration // QuietTime, or less in tests

	copy    copyLock      // guards the local copy of the repository
	commits sched.Commits // of this term
}

// Run does the leader's duties until ctx ends or one of them fails.
func (d *Duties) Run(ctx context.Context) error {
	d.Complete.Store(true) // otherwise this server would not lead
	d.commits = sched.NewCommits()
	beats := d.Beats.BeginTerm()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return d.Store.Commit(ctx, d.Raft) })
	g.Go(func() error {
		cluster, err := d.begin(ctx)
		if err != nil {
			return err
		}
		g.Go(func() error { return d.Members.RaiseLevel(ctx) })
		g.Go(func() error { return d.markSilentServers(ctx) })
		d.announce(ctx, g)
		d.review(ctx, g)
		if cluster.Status.Revision != "" && !object.IsRecovering(cluster) {
			d.follow(ctx, g)
		} else if err := d.takeIn(ctx, g); err != nil {
			return err
		}
		d.decide(ctx, g, beats)
		return nil
	})
	return g.Wait()
}

// begin records the cluster, the CA and the membership in the store, before any other work of a term.
func (d *Duties) begin(ctx context.Context) (*object.Cluster, error) {
	if err := d.Store.Leading(ctx); err != nil {
		return nil, err
	}
	cluster, err := d.identify(ctx)
	if err != nil {
		return nil, err
	}
	if err := d.Trust.Record(ctx); err != nil {
		return nil, err
	}
	if err := d.Members.Announce(ctx); err != nil {
		return nil, err
	}
	return cluster, d.Members.Tally(ctx)
}

// follow makes the repository's newest commit the desired state.
func (d *Duties) follow(ctx context.Context, g *errgroup.Group) {
	git := d.Git
	git.Activating = func(before *state.Snapshot, desired []plan.Desired, p *plan.Plan) {
		if forecast := simulate.Forecaster(before, Simulated(), desired, p); forecast != nil {
			d.commits.Announce(forecast)
		}
	}
	git.Simulator = simulateEffect
	g.Go(func() error {
		defer d.copy.takeOver()()
		return gitsync.Follow(ctx, git, d.Store, d.Metrics.git, d.Log)
	})
}

// decide runs the scheduler and the controllers, and gets the certificates that they need.
func (d *Duties) decide(ctx context.Context, g *errgroup.Group, beats *nodelife.Heartbeats) {
	g.Go(func() error { return sched.Run(ctx, d.Store, d.commits, d.Log, d.Metrics.sched) })
	g.Go(func() error { return nodelife.Tell(ctx, d.Store, d.Log, d.Metrics.nodes) })
	g.Go(func() error { return certificates.Run(ctx, certificates.Config{Store: d.Store, Log: d.Log}) })
	g.Go(func() error { return autoscaler.Run(ctx, d.Store, d.Usage, d.Log) })
	for _, c := range Controllers(beats) {
		g.Go(func() error { return c.Run(ctx, d.Store, d.Log, d.Metrics.engine) })
	}
}

// takeIn starts a cluster that is new or rebuilt from its repository. It first adopts the Pods that nodes run, then
// reads the whole repository. Only then may anything be started or stopped.
func (d *Duties) takeIn(ctx context.Context, g *errgroup.Group) error {
	if !d.OnlyNode { // its own node reports at once
		d.Log.Info("waiting for a node to report what it runs; " +
			"to add one, run mainstay agent with a token on another machine")
	}
	if err := d.Store.Await(ctx, func(r state.Reader) bool { return state.Len[*corev1.Node](r) > 0 }); err != nil {
		return err
	}
	if view := d.Store.View(); running(view) > 0 || state.Len[*corev1.PersistentVolume](view) > 0 {
		if err := d.recovering(ctx, "taking in what nodes run, until the repository is read"); err != nil {
			return err
		}
	}
	d.follow(ctx, g)
	activated := func(r state.Reader) bool {
		cluster := tables.Cluster(r)
		return cluster != nil && cluster.Status.Revision != ""
	}
	if err := d.Store.Await(ctx, activated); err != nil {
		return err
	}
	if err := d.gather(ctx); err != nil {
		return err
	}
	if err := d.spare(ctx); err != nil {
		return err
	}
	if err := d.recoverScale(ctx); err != nil {
		return err
	}
	if err := d.recovered(ctx); err != nil {
		return err
	}
	return d.reportRebuild(ctx)
}

// reportRebuild logs what the controllers are about to do with the adopted Pods. It logs nothing if there are none.
func (d *Duties) reportRebuild(ctx context.Context) error {
	adopted := running(d.Store.View())
	if adopted == 0 {
		return nil
	}
	report, err := simulate.Pending(ctx, d.Store.View(), Simulated())
	if err != nil {
		return err
	}
	d.Log.Info(fmt.Sprintf("rebuilt from the repository: %d Pods taken in, %d to start, %d to stop",
		adopted, report.Created+report.Replaced, report.Deleted+report.Replaced))
	return nil
}

// running counts the Pods that are bound to nodes.
func running(r state.Reader) (n int) {
	for pod := range state.List[*corev1.Pod](r, "") {
		if pod.Spec.NodeName != "" {
			n++
		}
	}
	return n
}

// identify returns the Cluster of the store. For a new store it makes one, with the id that the repository declares.
func (d *Duties) identify(ctx context.Context) (*object.Cluster, error) {
	if live := tables.Cluster(d.Store.View()); live != nil {
		return live, datadir.MarkBegun(d.DataDir)
	}
	if d.Git.Repo == gitsync.Own {
		return d.awaitPush(ctx)
	}
	declared, err := d.readCluster(ctx)
	if err != nil {
		return nil, err
	}
	cluster := d.newCluster(gitsync.ClusterID(d.Git, declared), declared)
	if err := datadir.MarkBegun(d.DataDir); err != nil {
		return nil, err
	}
	_, err = d.Store.Update(ctx, func(tx *state.Txn) error {
		tx.Create(cluster)
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("record the cluster: %w", err)
	}
	d.Log.Info("new cluster", "cluster", cluster.Name)
	return cluster, nil
}

// newCluster returns the Cluster of a new store. declared may be nil.
func (d *Duties) newCluster(id string, declared *object.Cluster) *object.Cluster {
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: id}}
	cluster.Status = gitsync.Followed(d.Git)
	cluster.Status.Store = string(uuid.NewUUID())
	cluster.Status.Level = d.Members.Level
	cluster.Status.HoldDeletions = new(true)
	if d.HadNodes {
		condition := awaitingNodes("the store is new, but the cluster's CA is not: " +
			"waiting for nodes that joined before")
		condition.LastTransitionTime = metav1.NewTime(time.Now().Truncate(time.Second))
		cluster.Status.Conditions = []metav1.Condition{condition}
	}
	if declared != nil {
		cluster.Name = declared.Name
		cluster.Labels = declared.Labels
		cluster.Annotations = declared.Annotations
		cluster.Spec = declared.Spec
	}
	return cluster
}

// readCluster reads the cluster's settings from the repository, and tries again until it can: without the cluster's id,
// no container can be recognised. It logs each reason once.
func (d *Duties) readCluster(ctx context.Context) (*object.Cluster, error) {
	lastLogged := ""
	defer d.Members.Unread.Store(nil)
	for {
		declared, err := gitsync.ReadCluster(ctx, d.Git)
		if err == nil {
			return declared, nil
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if why := err.Error(); why != lastLogged {
			lastLogged = why
			unread := gitsync.Unread(d.Git, err)
			d.Members.Unread.Store(&unread)
			d.Log.Error("a new cluster needs the manifests of its repository: trying again until they can be read",
				"err", err, "every", retryRepository)
		}
		select {
		case <-time.After(retryRepository):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}
