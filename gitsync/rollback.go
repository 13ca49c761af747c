package gitsync

import (
	"cmp"
	"time"

	"github.com/mainstay-cluster/mainstay/cluster/rescue"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/gitsync/submodules"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// RollBack rolls back from the failed active revision to its fallback, using the declarations saved in the store. It
// marks the failed revision so that applyCommit never activates it again. If a rollback is impossible, it records why.
// controllers/revision decides when to call it.
func RollBack(tx *state.Txn, failed *object.Revision, culprits []object.Subject, now time.Time) {
	requireCluster(tx)
	marked := failed.DeepCopy()
	marked.Status.EndedAt = timestamp(now)
	fallback, ok := state.Get[*object.Revision](tx, state.Key{Name: failed.Status.Fallback})
	if !ok {
		marked.Status.Fallback = "" // an operator must have deleted the Revision; controllers/revision never does
		tx.SetStatus(marked)
		return
	}
	preserved, _ := plan.PreservedOnRollback(tx)
	jobs := plan.JobsNotUndone(tx)
	failure := &object.Failure{Objects: culprits, Digest: plan.DigestOfSources(tx, culprits)}
	p, problems := plan.RollBack(tx, PlanRules, now)
	if len(problems) > 0 {
		marked.Status.Fallback = ""
		marked.Status.Problems = problemsToStore(tx, problems)
		marked.Status.ProblemsTotal = int32(len(problems))
		tx.SetStatus(marked)
		return
	}
	marked.Status.RolledBack = true
	if len(preserved) > 0 {
		marked.Status.Message += " (protected, so not deleted by the rollback: " + display.FirstFew(preserved) + ")"
	}
	if len(jobs) > 0 {
		marked.Status.Message += " (a rollback cannot undo what has run: " + display.FirstFew(jobs) + ")"
	}
	tx.SetStatus(marked)
	recordFailure(tx, failed, failure)
	if fallback.IsRejectedOrHeld() { // the branch came back to it, so its times no longer say when it was active
		volumes.CancelDeletions(tx, time.Time{})
	} else if since := cmp.Or(fallback.Status.EndedAt, fallback.Status.ActivatedAt); since != nil {
		volumes.CancelDeletions(tx, since.Time)
	}
	cancelTransfersAfter(tx, fallback, culprits, now)
	target := reactivated(tx, fallback, failed, &p, now)
	tx.Update(target)
	tx.SetStatus(target)
	cluster := tables.Cluster(tx).DeepCopy()
	cluster.Status.Revision = fallback.Name
	cluster.Status.SetFollowed(fallback.Spec.Pins)
	tx.SetStatus(cluster)
}

// reactivated returns the fallback of a failed revision after the rollback, whose plan is p.
func reactivated(tx *state.Txn, fallback, failed *object.Revision, p *plan.Plan, now time.Time) *object.Revision {
	target := fallback.DeepCopy()
	target.Spec.Sequence = latestSequence(tx) + 1
	if fallback.Status.Phase == object.RevisionFailed && submodules.StartsAfresh(fallback, failed.Spec.Submodule) {
		target.Status.Fallback = fallback.Name
		return target // this rollback has not repaired the other repository (P15)
	}
	target.SetRequestedDeletions(object.RequestedDeletions{}) // a commit message takes effect only once
	target.SetBaseline(plan.RollbackBaseline(tx, failed))
	target.Status = object.RevisionStatus{
		Phase:       object.RevisionActive,
		FetchedAt:   fallback.Status.FetchedAt,
		ActivatedAt: timestamp(now),
		Created:     int32(p.Counts.Created),
		Changed:     int32(p.Counts.Changed + p.Counts.Replaced),
		Deleted:     int32(p.Counts.Deleted),
		Untouched:   int32(p.Counts.Untouched),
		Parts:       partsToStore(tx, p),
		Fallback:    fallback.Name,
		Untried:     fallback.Status.Untried,
	}
	if fallback.Spec.Submodule != failed.Spec.Submodule { // its own repository has not moved
		own, s := &fallback.Status, &target.Status
		s.Created, s.Changed = own.Created, own.Changed
		s.Deleted, s.Untouched = own.Deleted, own.Untouched
		s.Parts = own.Parts
	}
	return target
}

// rollbackTarget returns the revision to roll back to if the commit after active fails. It returns "" if no revision is
// known to work.
func rollbackTarget(active *object.Revision) string {
	s := &active.Status
	switch {
	case s.Phase == object.RevisionConverged:
		return active.Name
	case s.Phase == object.RevisionFailed && s.Fallback == active.Name:
		return "" // the fallback itself has failed after a rollback
	}
	return s.Fallback
}

// prepareRollback returns the fallback of a new revision, and saves the declarations that the plan replaces. Call it
// after the plan is applied in tx, since the plan may change spec.rollbackOnFailure. Call it before the new Revision is
// stored.
func prepareRollback(tx *state.Txn, rev *object.Revision, p *plan.Plan) string {
	target := ""
	active, ok := state.Get[*object.Revision](tx, state.Key{Name: tables.LastGoodRevision(tx)})
	if cluster := tables.Cluster(tx); ok && cluster != nil && cluster.RollsBackOnFailure() {
		target = rollbackTarget(active)
		if submodules.StartsAfresh(active, rev.Spec.Submodule) {
			target = active.Name
		} else if continuesObservation(active, p) && state.Len[*object.LastGood](tx) > 0 {
			target = active.Status.Fallback
		}
	}
	hasFallback := target != "" && target != rev.Name
	if !hasFallback || target == active.Name { // what was saved while the active revision was observed is outdated
		tables.DeleteLastGood(tx)
	}
	if hasFallback {
		p.SaveLastGood(tx)
		rescue.KeepTaints(tx, rescue.IsOutOfService) // it states a fact, which no failure changes
	}
	return target
}

// continuesObservation reports whether a commit changes no object while the active revision is observed. It then takes
// that revision's place: it fails with it, and is rolled back to the same fallback.
func continuesObservation(active *object.Revision, p *plan.Plan) bool {
	return active != nil && active.IsObserved() && len(p.Edits()) == 0
}

// wasRolledBack reports whether a commit has failed and must not be tried again.
func (a *applier) wasRolledBack(r state.Reader, c loadedCommit) bool {
	rev, ok := state.Get[*object.Revision](r, c.key())
	if !ok || !rev.Status.RolledBack {
		return false
	}
	status := a.status(r)
	return status.Repo == a.repo && status.Path == a.Path
}
