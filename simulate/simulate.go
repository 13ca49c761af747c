// Package simulate predicts what happens when a commit is activated. It forks the store, applies the plan, and runs
// the real controllers and scheduler on the fork until nothing changes, with simulated nodes that act at once. It
// never writes to the original store. Start at Run.
package simulate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/sched"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// maxRounds bounds how often controllers and scheduler take turns. A rolling update takes a few turns per batch of
// Pods.
const maxRounds = 2000

// Cluster holds what changes a cluster's state: the same functions as on the live path.
type Cluster struct {
	Controllers []engine.Controller
	Rules       plan.Rules
}

// Commit describes where the declarations come from. Every field may be empty.
type Commit struct {
	Hash, Author, Subject string
	Deletes               []string // the claims whose data its message wants deleted, as namespace/name
	Unrelated             string   // the revision in force, if its history has nothing in common with the commit's
}

// Run reports what activating desired would do to the cluster in snap, compared with what would happen anyway. It
// returns an error only if the simulation fails. What is wrong with the declarations is in the report's Problems.
func Run(
	ctx context.Context, snap *state.Snapshot, cluster Cluster, desired []plan.Desired, commit Commit,
) (plan.Report, error) {
	report := plan.Report{
		Commit:  commit.Hash,
		Subject: commit.Subject,
		Version: uint64(snap.Version),
		Objects: []plan.ObjectChange{},
		Pods:    plan.PodReport{Workloads: []plan.Workload{}},
	}
	p, problems := plan.Compute(desired, cluster.Rules, snap)
	if len(problems) > 0 {
		report.Problems = problems
		return report, nil
	}
	report.Counts, report.Objects = p.Counts, plan.Describe(p)
	report.Held = plan.HoldOf(&p, snap, commit.Unrelated)
	if p.Empty() {
		report.Pods.Kept = podCount(snap)
		report.Volumes = released(snap, snap, undeclared(commit.Deletes, desired))
		return report, nil
	}
	err := onFork(ctx, snap, cluster, func(ctx context.Context, f *fork) error {
		return f.compare(ctx, desired, commit, &report)
	})
	return report, err
}

// Pending reports how the cluster's Pods would still change if nothing new were declared: what controllers and
// scheduler have left to do.
func Pending(ctx context.Context, snap *state.Snapshot, cluster Cluster) (plan.PodReport, error) {
	var report plan.PodReport
	err := onFork(ctx, snap, cluster, func(ctx context.Context, f *fork) error {
		err := f.settle(ctx)
		report = comparePods(snap, f.store.View())
		if errors.Is(err, errRestless) {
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
	now       time.Time
	settler   *engine.Settler // nil until the first call of settle
	bindings  []sched.Binding // all that the scheduler has made
	preempted []sched.Preempted
}

// onFork runs fn on a fork of snap. Meanwhile a committer applies what fn writes. Both have ended when onFork returns.
func onFork(
	ctx context.Context, snap *state.Snapshot, cluster Cluster, fn func(context.Context, *fork) error,
) error {
	f := &fork{Cluster: cluster, now: time.Now()}
	f.store = state.Fork(snap, func() time.Time { return f.now }) // so that the result does not depend on speed
	ctx, cancel := context.WithCancel(ctx)
	var committer sync.WaitGroup
	var broken error
	committer.Go(func() {
		if err := f.store.Commit(ctx, &memory{store: f.store, index: snap.Index}); ctx.Err() == nil {
			broken = err
			cancel()
		}
	})
	err := f.store.Leading(ctx)
	if err == nil {
		err = fn(ctx, f)
	}
	cancel()
	committer.Wait()
	if broken != nil {
		return fmt.Errorf("simulate: %w", broken)
	}
	return err
}

// memory is a log that applies every entry at once and keeps nothing. Only the committer calls it.
type memory struct {
	store *state.Store
	index uint64
}

// Append implements state.Log.
func (m *memory) Append(_ context.Context, entry []byte) ([]error, error) {
	m.index++
	return m.store.Apply(m.index, entry), nil
}

// compare lets the fork come to rest without the plan, then with it, and reports the difference: a rollout that is
// under way anyway is not the plan's doing.
func (f *fork) compare(ctx context.Context, desired []plan.Desired, commit Commit, report *plan.Report) error {
	// A rollout with very many steps may not end here. The second settle then reports it as unfinished.
	if err := f.settle(ctx); err != nil && !errors.Is(err, errRestless) {
		return fmt.Errorf("simulate the cluster as it is: %w", err)
	}
	before := f.store.View()
	if err := f.activate(ctx, desired, commit); err != nil {
		return fmt.Errorf("simulate the activation: %w", err)
	}
	unfinished := ""
	if err := f.settle(ctx); errors.Is(err, errRestless) {
		unfinished = err.Error()
	} else if err != nil {
		return fmt.Errorf("simulate what follows: %w", err)
	}
	after := f.store.View()
	report.Pods = comparePods(before, after)
	report.Pods.Unfinished, report.Pods.Deserted = cmp.Or(unfinished, stalled(after)), deserted(before, after)
	report.Pods.Preempted = pushedOut(before, after, f.preempted)
	report.Volumes = released(before, after, undeclared(commit.Deletes, desired))
	report.Oversized = oversized(before, after)
	report.Unpulled, report.Blocked = unpulled(before, after), blocked(before, after)
	return nil
}

func (f *fork) activate(ctx context.Context, desired []plan.Desired, commit Commit) error {
	_, err := f.store.Update(ctx, func(tx *state.Txn) error {
		p, problems := plan.Compute(desired, f.Rules, tx)
		if len(problems) > 0 {
			return fmt.Errorf("%s:%d: %s", problems[0].Path, problems[0].Line, problems[0].Message)
		}
		plan.Apply(tx, p, plan.Commit{Hash: commit.Hash, Author: commit.Author}, f.now)
		markActive(tx)
		return nil
	})
	return err
}

// markActive records an active revision in a Cluster that has none yet. Garbage collection waits for that.
func markActive(tx *state.Txn) {
	if cluster := tables.Cluster(tx); cluster != nil && cluster.Status.Revision == "" {
		changed := cluster.DeepCopy()
		changed.Status.Revision = "simulated"
		tx.SetStatus(changed)
	}
}

var errRestless = errors.New("controllers and scheduler do not come to rest")

// settle runs controllers, scheduler and nodes in turns until none of them has anything to do. Then it advances the
// clock past minReadySeconds and repeats that until nothing changes any more.
func (f *fork) settle(ctx context.Context) error {
	if f.settler == nil {
		f.settler = engine.NewSettler(f.store, append(agents(), f.Controllers...))
	}
	waited := state.Version(0)
	for range maxRounds {
		version := f.store.View().Version
		if err := f.settler.Settle(ctx, f.now); err != nil {
			return err
		}
		if err := f.schedule(ctx); err != nil {
			return fmt.Errorf("schedule: %w", err)
		}
		now := f.store.View()
		if now.Version != version {
			continue
		}
		wait := longestWait(now)
		if wait == 0 || waited == now.Version {
			return nil
		}
		waited = now.Version
		f.now = f.now.Add(wait + time.Second)
	}
	return fmt.Errorf("%w in %d turns, %s from now", errRestless, maxRounds, duration.HumanDuration(time.Until(f.now)))
}

// agents returns the controllers that stand in for the agents of all nodes.
func agents() []engine.Controller { return []engine.Controller{pods(), images()} }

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

// longestWait returns the longest minReadySeconds of all workloads.
func longestWait(r state.Reader) (wait time.Duration) {
	for _, kind := range object.Workloads() {
		for workload := range state.ListKind(r, kind, "") {
			wait = max(wait, kind.Workload.Rollout(workload).MinReady)
		}
	}
	return wait
}
