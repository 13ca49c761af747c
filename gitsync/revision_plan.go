package gitsync

import (
	"cmp"
	"context"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// maxPlansBytes limits the recorded plans of all commits together. Every server keeps them in memory.
	maxPlansBytes = 8 << 20
	// maxEffectJobs limits how many commits wait for their simulation. Each keeps a snapshot in memory.
	maxEffectJobs = 4
)

// Simulation predicts what a commit does to Pods and volumes.
type Simulation func(ctx context.Context) (effect.Report, error)

// effectJob is a recorded plan whose effect has not been simulated yet.
type effectJob struct {
	recorded *object.RevisionPlan
	simulate Simulation
}

// recordPlan stores a commit's plan alongside its Revision, which must already exist in tx. It stores nothing until the
// storage format level supports RevisionPlans. deletes names the claims whose data the commit deletes. It returns the
// pending simulation, or nil.
func (a *applier) recordPlan(tx *state.Txn, c loadedCommit, p *plan.Plan, deletes []string) *effectJob {
	before := a.store.View()
	rev, ok := state.Get[*object.Revision](tx, c.key())
	if !ok {
		return nil // tx has failed
	}
	if tables.Level(tx) < object.KindFor[*object.RevisionPlan]().Since || isRepeated(before, rev, p) {
		return nil
	}
	recorded := &object.RevisionPlan{}
	recorded.Name = rev.Name
	recorded.Spec = object.RevisionPlanSpec{Sequence: rev.Spec.Sequence, Objects: effect.RecordObjects(p, before)}
	prunePlans(tx, recorded)
	tx.Create(recorded)
	if a.Simulator == nil {
		return nil
	}
	return &effectJob{recorded, a.Simulator(before, c.desired, p, deletes)}
}

// isRepeated reports whether a commit is processed again and nothing has changed, as after an election or a restore.
func isRepeated(before state.Reader, rev *object.Revision, p *plan.Plan) bool {
	old, ok := state.Get[*object.Revision](before, state.KeyOf(rev))
	return ok && (old.Spec.Sequence == rev.Spec.Sequence || p.Empty() && !old.IsRejectedOrHeld())
}

// prunePlans makes room for a new plan. It deletes the commit's earlier plan, the plans whose Revision is gone, and the
// oldest plans that do not fit into maxPlansBytes.
func prunePlans(tx *state.Txn, next *object.RevisionPlan) {
	newestFirst := slices.SortedFunc(state.List[*object.RevisionPlan](tx, ""), func(a, b *object.RevisionPlan) int {
		return cmp.Compare(b.Spec.Sequence, a.Spec.Sequence)
	})
	size := len(next.Spec.Objects)
	for _, old := range newestFirst {
		if _, ok := state.Get[*object.Revision](tx, state.KeyOf(old)); !ok || old.Name == next.Name {
			tx.Delete(old)
		} else if size += len(old.Spec.Objects) + len(old.Status.Effect); size > maxPlansBytes {
			tx.Delete(old)
		}
	}
}

// queueEffect queues a simulation without blocking. If commits come faster than they can be simulated, the oldest ones
// are not simulated.
func (a *applier) queueEffect(job *effectJob) {
	if job == nil {
		return
	}
	if len(a.effects) == cap(a.effects) {
		select {
		case old := <-a.effects:
			a.log.Info("commits arrive too fast to simulate each one; skipping", "revision", old.recorded.Name)
		default:
		}
	}
	a.effects <- *job // there is room, because nobody else sends
}

// recordEffects simulates commits after they are stored, so that activation never waits for a simulation. It runs until
// ctx is done.
func (a *applier) recordEffects(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case job := <-a.effects:
			if err := a.recordEffect(ctx, job); err != nil && ctx.Err() == nil {
				a.log.Warn("cannot record the simulated effect of a commit", "revision", job.recorded.Name, "err", err)
			}
		}
	}
}

func (a *applier) recordEffect(ctx context.Context, job effectJob) error {
	report, err := job.simulate(ctx)
	if err != nil {
		return err
	}
	simulated := *job.recorded
	simulated.Status.Effect = effect.Record(&report)
	return a.store.Mutate(ctx, func(tx *state.Txn) {
		stored, ok := state.Get[*object.RevisionPlan](tx, state.KeyOf(&simulated))
		if ok && stored.UID == simulated.UID {
			tx.SetStatus(&simulated)
		}
	})
}
