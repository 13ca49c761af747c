package gitsync

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// RollBack rolls back from a failed active revision to its fallback, using the declarations saved in the store. It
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
	scope := tables.ScopeOf(tx, failed)
	limits := describeLimits(tx, failed, scope)
	failure := &object.Failure{Objects: culprits, Digest: plan.DigestOfSources(tx, culprits)}
	p, problems := plan.RollBack(tx, scope, PlanRules, now)
	if len(problems) > 0 {
		marked.Status.Fallback = ""
		marked.Status.Problems = problemsToStore(tx, problems)
		marked.Status.ProblemsTotal = int32(len(problems))
		tx.SetStatus(marked)
		return
	}
	target, isKnown := reactivated(tx, fallback, failed, &p, now)
	marked.Status.RolledBack, marked.Status.Fallback = true, target.Name
	marked.Status.Message += limits
	tx.SetStatus(marked)
	recordFailure(tx, failed, failure)
	cancelDeletionsAfter(tx, fallback, scope)
	cancelTransfersAfter(tx, failed.Spec.Submodule, fallback, culprits, now)
	if isKnown {
		tx.Update(target)
		tx.SetStatus(target)
	} else {
		tx.Create(target)
	}
	supersede(tx, &target.Spec, now)
	cluster := tables.Cluster(tx).DeepCopy()
	cluster.Status.Revision = target.Name
	cluster.Status.SetFollowed(target.Spec.Pins)
	tx.SetStatus(cluster)
}

// cancelDeletionsAfter keeps the data that the commits after a revision have asked to delete.
func cancelDeletionsAfter(tx *state.Txn, fallback *object.Revision, scope object.Scope) {
	// The cluster's repository can delete the data of any project.
	scope.Except = nil
	if fallback.IsRejectedOrHeld() { // the branch came back to it, so its times no longer say when it was active
		volumes.CancelDeletions(tx, scope, time.Time{})
	} else if since := cmp.Or(fallback.Status.EndedAt, fallback.Status.ActivatedAt); since != nil {
		volumes.CancelDeletions(tx, scope, since.Time)
	}
}

// describeLimits says how a rollback differs from undoing exactly the failed commit. Call it before the rollback.
func describeLimits(r state.Reader, failed *object.Revision, scope object.Scope) (text string) {
	add := func(format string, names ...string) {
		if len(names) > 0 {
			text += fmt.Sprintf(" ("+format+")", display.FirstFew(names))
		}
	}
	preserved, _ := plan.PreservedOnRollback(r, scope)
	add("protected, so not deleted by the rollback: %s", preserved...)
	add("a rollback cannot undo what has run: %s", plan.JobsNotUndone(r, scope)...)
	add("the rollback leaves its changes to %s in place, where another commit was deployed", sparedBy(r, failed)...)
	if effects := failed.Status.Rollback; effects != nil && effects.Undoes != "" {
		const format = "the rollback also undoes what commit %s of the cluster's repository has changed in the " +
			"project, until either repository has its next commit"
		add(format, display.ShortCommit(effects.Undoes))
	}
	return text
}

// reactivated returns the revision that is active after a rollback, whose plan is p. It is new if its commit came with
// one of the cluster's repository.
func reactivated(
	r state.Reader, fallback, failed *object.Revision, p *plan.Plan, now time.Time,
) (_ *object.Revision, isKnown bool) {
	spec, latest, scope := specAfterRollback(r, failed), tables.LatestRevision(r), tables.ScopeOf(r, failed)
	target, isKnown := fallback, true
	if fallback.Spec.Submodule != spec.Submodule {
		target, isKnown = tables.RevisionOf(r, spec.Submodule, spec.Commit)
	}
	if !isKnown {
		target = &object.Revision{Spec: *spec}
		target.Name, target.Spec.Branch = object.RevisionName(spec.Submodule, spec.Commit), failed.Spec.Branch
		target.Spec.Subject = "(the commit that ran before " + display.ShortCommit(failed.Spec.Commit) + ")"
		target.Spec.CommitTime, target.Status.FetchedAt = fallback.Spec.CommitTime, fallback.Status.FetchedAt
	}
	target = target.DeepCopy()
	target.Spec.Sequence = latestSequence(r) + 1
	target.Spec.Base, target.Spec.Pins = spec.Base, spec.Pins
	if spec.Submodule != "" { // what the cluster's repository declares stays as it is
		target.Spec.Inputs = latest.Spec.Inputs
		upgrade.Current(r).StoreIn(target)
	}
	target.SetRequestedDeletions(object.RequestedDeletions{}) // a commit message takes effect only once
	target.SetBaseline(plan.RollbackBaseline(r, failed))
	isInside := func(u object.UntriedConfig) bool { return scope.Covers(u.Workload.Namespace) }
	isOutside := func(u object.UntriedConfig) bool { return !isInside(u) }
	target.Status = object.RevisionStatus{
		Phase:       object.RevisionActive,
		FetchedAt:   target.Status.FetchedAt,
		ActivatedAt: timestamp(now),
		Created:     int32(p.Counts.Created),
		Changed:     int32(p.Counts.Changed + p.Counts.Replaced),
		Deleted:     int32(p.Counts.Deleted),
		Untouched:   int32(p.Counts.Untouched),
		Parts:       partsToStore(r, p),
		Fallback:    target.Name,
		Untried: slices.Concat(
			slices.DeleteFunc(slices.Clone(fallback.Status.Untried), isOutside),
			slices.DeleteFunc(slices.Clone(latest.Status.Untried), isInside),
		),
	}
	return target, isKnown
}

// wasRolledBack reports whether a commit has failed and must not be tried again.
func (a *applier) wasRolledBack(r state.Reader, c loadedCommit) bool {
	rev, ok := state.Get[*object.Revision](r, c.key())
	if !ok || !rev.Status.RolledBack {
		return false
	}
	return a.status(r).Repo == a.repo && tables.StatusOf(r, "").Path == a.Path
}
