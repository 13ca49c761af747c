// Package simulate predicts what happens when a commit is activated. It forks the store, applies the plan, and runs
// the real controllers and scheduler on the fork until nothing changes, with simulated nodes that act immediately. It
// never writes to the original store. Start at Run.
package simulate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/mainstay-cluster/mainstay/cluster/releases"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/sched"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// maxRounds bounds how often controllers and scheduler take turns. A rolling update takes a few turns per batch of
// Pods.
const maxRounds = 2000

// Cluster holds the controllers and rules to simulate. They are the same as in the real cluster.
type Cluster struct {
	Controllers []engine.Controller
	Rules       plan.Rules
	Usage       *usage.Table // tells the sizes of volumes; may be nil
}

// Commit describes where the declarations come from. Every field may be empty.
type Commit struct {
	Hash, Author, Subject string
	Deletes               []string // the claims whose data the commit message asks to delete, as namespace/name
	Transfers             []string // the plan.TransferTrailers of the commit message
	Unrelated             string   // the active revision, if it has no common ancestor with the commit
	Intent                plan.Intent
}

func (c Commit) plan(r state.Reader, rules plan.Rules, desired []plan.Desired) (plan.Plan, []object.Problem) {
	p, problems := plan.Compute(desired, rules, r)
	if len(problems) == 0 {
		p.SetIntent(r, c.Intent)
		problems = p.RequestTransfers(r, desired, c.Transfers, c.Deletes)
	}
	return p, problems
}

// Run reports what activating desired would do to the cluster in snap, compared with what would happen anyway. It
// returns an error only if the simulation fails. Invalid declarations are reported in the report's Problems.
func Run(
	ctx context.Context, snap *state.Snapshot, cluster Cluster, desired []plan.Desired, commit Commit,
) (effect.Report, error) {
	report := effect.Report{
		Commit:  commit.Hash,
		Subject: commit.Subject,
		Version: uint64(snap.Version),
		Objects: []plan.ObjectChange{},
		Pods:    effect.PodReport{Workloads: []effect.Workload{}},
	}
	p, problems := commit.plan(snap, cluster.Rules, desired)
	problems = append(problems, plan.FutureRestores(commit.Transfers, time.Now())...)
	if len(problems) > 0 {
		report.Problems = problems
		return report, nil
	}
	report.Counts, report.Objects = p.Counts, plan.Describe(p)
	report.Declared = p.Declared()
	report.Charts, report.Images = plan.ChartChanges(p), plan.ImageChanges(p, snap)
	report.Held = plan.HoldOf(&p, snap, commit.Unrelated)
	report.Scope = p.Scope(snap)
	report.Notes = append(p.IntentNotes(), unfinishedRestoreNotes(snap)...)
	report.KeptClaims = p.KeptClaims()
	report.PendingDeletions = pendingDeletions(snap, &p)
	if p.Empty() {
		report.Pods.Kept = state.Len[*corev1.Pod](snap)
		report.Volumes = releasedVolumes(snap, snap, undeclaredClaims(commit.Deletes, desired))
		return report, nil
	}
	err := runOnFork(ctx, snap, cluster, func(ctx context.Context, f *fork) error {
		return f.reportEffects(ctx, desired, commit, &report)
	})
	return report, err
}

// Pending reports how the cluster's Pods would still change if nothing new were declared: what controllers and
// scheduler have left to do.
func Pending(ctx context.Context, snap *state.Snapshot, cluster Cluster) (effect.PodReport, error) {
	var report effect.PodReport
	err := runOnFork(ctx, snap, cluster, func(ctx context.Context, f *fork) error {
		err := f.converge(ctx)
		report = comparePods(snap, f.store.View())
		if errors.Is(err, errNotConverged) {
			report.Unfinished = err.Error()
			return nil
		}
		return err
	})
	return report, err
}

// fork is a separate store that starts as a copy of the cluster's.
type fork struct {
	Cluster
	store     *state.Store
	started   time.Time
	now       time.Time
	runner    *engine.SerialRunner // nil until the first call of converge
	bindings  []sched.Binding      // every binding that the scheduler has made
	preempted []sched.Preempted
	transfers []*object.VolumeTask // the last version of every transfer, in the order of their appearance

	lastStopped map[owner]*corev1.Pod // see recordStop
}

// runOnFork runs fn on a fork of snap. A committer goroutine applies fn's writes, and exits before runOnFork returns.
func runOnFork(
	ctx context.Context, snap *state.Snapshot, cluster Cluster, fn func(context.Context, *fork) error,
) error {
	f := &fork{Cluster: cluster, started: time.Now(), lastStopped: map[owner]*corev1.Pod{}}
	f.now = f.started
	f.store = state.Fork(snap, func() time.Time { return f.now }) // so that the result does not depend on speed
	ctx, cancel := context.WithCancel(ctx)
	var committer sync.WaitGroup
	var commitErr error
	committer.Go(func() {
		if err := f.store.Commit(ctx, &memoryLog{store: f.store, index: snap.Index}); ctx.Err() == nil {
			commitErr = err
			cancel()
		}
	})
	err := f.store.WaitForLeadership(ctx)
	if err == nil {
		err = fn(ctx, f)
	}
	cancel()
	committer.Wait()
	if commitErr != nil {
		return fmt.Errorf("simulate: %w", commitErr)
	}
	return err
}

// removeTemporary keeps temporary namespaces out of the report. They fail no commit, and give way to its Pods.
func (f *fork) removeTemporary(ctx context.Context) error {
	return f.store.Mutate(ctx, func(tx *state.Txn) {
		for namespace := range tables.TemporaryNamespaces(tx) {
			plan.RemoveTemporary(tx, namespace, f.Rules, f.now)
		}
	})
}

// memoryLog is a log that applies every entry immediately and keeps nothing. Only the committer calls it.
type memoryLog struct {
	store *state.Store
	index uint64
}

// Append implements state.Log.
func (m *memoryLog) Append(_ context.Context, entry []byte) ([]error, error) {
	m.index++
	return m.store.Apply(m.index, entry), nil
}

// reportEffects lets the fork converge without the plan, then with it, and reports the difference: a rollout that is
// already in progress is not caused by the plan.
func (f *fork) reportEffects(ctx context.Context, desired []plan.Desired, commit Commit, report *effect.Report) error {
	real := f.store.View()
	if err := f.removeTemporary(ctx); err != nil {
		return err
	}
	// A rollout with very many steps may not finish here. The second call of converge then reports that rollout as
	// unfinished.
	if err := f.convergeWithMachines(ctx); err != nil && !errors.Is(err, errNotConverged) {
		return fmt.Errorf("simulate the current state: %w", err)
	}
	before := f.store.View()
	f.transfers = nil
	clear(f.lastStopped)
	if err := f.activate(ctx, real, desired, commit); err != nil {
		return fmt.Errorf("simulate the activation: %w", err)
	}
	activated := f.store.View()
	markSkippedHooks(report.Objects, activated)
	markManualRuns(report.Objects, before, activated, f.now)
	unfinished := ""
	if err := f.convergeWithMachines(ctx); errors.Is(err, errNotConverged) {
		unfinished = err.Error()
	} else if err != nil {
		return fmt.Errorf("simulate the rollout: %w", err)
	}
	after := f.store.View()
	report.Pods = comparePods(before, after)
	f.markGaps(report.Pods.Workloads, after)
	markWaiting(report.Pods.Workloads, activated)
	report.Pods.Unfinished = cmp.Or(unfinished, blockedByJob(after, report.Objects))
	reportOutages(&report.Pods, before, after)
	report.HostPaths = leftHostPaths(before, after)
	reportMachines(&report.Pods, before, after)
	report.Pods.Preempted = preemptedPods(before, after, f.preempted)
	report.Volumes = releasedVolumes(before, after, undeclaredClaims(commit.Deletes, desired))
	report.Transfers = f.reportTransfers(before, after)
	report.Volumes = withoutReplaced(report.Volumes, report.Transfers)
	report.Renames = likelyRenames(before, after, commit.Deletes)
	markRetained(report.Objects, after)
	report.Oversized = oversizedClaims(before, after)
	report.UnpulledImages = plan.WithoutEncryptedImages(unpulledImages(before, after), desired)
	report.BlockedBudgets = blockedBudgets(before, after)
	report.Notes = slices.Concat(report.Notes, portNotes(before, after), addressNotes(before, after))
	report.Notes = slices.Concat(report.Notes, adoptionNotes(before, after), encryptionNotes(before, after))
	report.Notes = slices.Concat(report.Notes, drainNotes(before, after, f.now), expiredClaimNotes(before, after))
	report.Notes = append(report.Notes, untriedNotes(before, activated, report.Objects)...)
	report.Notes = append(report.Notes, overlapNotes(before, after, report.Pods.Workloads, f.now)...)
	report.Notes = append(report.Notes, dockerNetworkNotes(before, after)...)
	report.Notes = append(report.Notes, uncheckedNotes(before, activated, report.Objects, f.now)...)
	if !commit.Intent.RevertsActive { // the database has not followed the commit that is reverted
		report.Notes = append(report.Notes, databaseNotes(before, activated, report.Objects)...)
	}
	return nil
}

func (f *fork) activate(ctx context.Context, real state.Reader, desired []plan.Desired, commit Commit) error {
	_, err := f.store.Update(ctx, func(tx *state.Txn) error {
		p, problems := commit.plan(tx, f.Rules, desired)
		if len(problems) > 0 {
			return fmt.Errorf("%s:%d: %s", problems[0].Path, problems[0].Line, problems[0].Message)
		}
		p.UseProgressOf(real)
		plan.Apply(tx, p, plan.Commit{Hash: commit.Hash, Author: commit.Author}, f.now)
		for _, inventory := range releases.Unfinished(tx) { // the moment before that is no wait to report
			releases.Decide(tx, inventory, podcontrol.UnreportedNodes(tx, inventory))
		}
		if cluster := tables.Cluster(tx); cluster != nil && cluster.Status.Revision == "" {
			// Garbage collection does not start until there is an active revision.
			tables.UpdateClusterStatus(tx, func(s *object.ClusterStatus) { s.Revision = "simulated" })
		}
		return nil
	})
	return err
}

var errNotConverged = errors.New("controllers and scheduler do not converge")

// converge runs controllers, scheduler and nodes in turns until all are idle. Then it advances the clock past
// minReadySeconds. It repeats both steps until the store no longer changes.
func (f *fork) converge(ctx context.Context) error {
	if f.runner == nil {
		f.runner = engine.NewSerialRunner(f.store, append(f.simulatedAgents(), f.Controllers...))
	}
	lastWaitVersion := state.Version(0)
	for range maxRounds {
		version := f.store.View().Version
		if err := f.runner.RunUntilIdle(ctx, f.now); err != nil {
			return err
		}
		if err := f.schedule(ctx); err != nil {
			return fmt.Errorf("schedule: %w", err)
		}
		view := f.store.View()
		if view.Version != version {
			continue
		}
		wait := maxMinReady(view)
		if wait == 0 || lastWaitVersion == view.Version {
			return nil
		}
		lastWaitVersion = view.Version
		f.now = f.now.Add(wait + time.Second)
	}
	simulated := duration.HumanDuration(time.Until(f.now))
	return fmt.Errorf("%w within %d rounds (%s from now)", errNotConverged, maxRounds, simulated)
}

// simulatedAgents returns the controllers that stand in for the agents of all nodes.
func (f *fork) simulatedAgents() []engine.Controller {
	return []engine.Controller{podSimulator(f.recordStop), imagePullSimulator(), taskSimulator(f.recordTransfer)}
}

// schedule runs one pass of the scheduler.
func (f *fork) schedule(ctx context.Context) error {
	var result sched.Result
	_, err := f.store.Update(ctx, func(tx *state.Txn) error {
		result = sched.Bind(tx, f.now)
		return nil
	})
	f.bindings = append(f.bindings, result.Bindings...)
	f.preempted = append(f.preempted, result.Preempted...)
	return err
}

// maxMinReady returns the longest minReadySeconds of all workloads.
func maxMinReady(r state.Reader) (wait time.Duration) {
	for _, kind := range object.Workloads() {
		for workload := range state.ListKind(r, kind, "") {
			wait = max(wait, kind.Workload.Rollout(workload).MinReady)
		}
	}
	return wait
}
