package gitsync

import (
	"cmp"
	"slices"

	"github.com/mainstay-cluster/mainstay/cluster/rescue"
	"github.com/mainstay-cluster/mainstay/gitsync/submodules"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// prepareRollback returns the fallback of a new revision, and saves the declarations that the plan replaces. Call it
// after the plan is applied in tx, since the plan may change spec.rollbackOnFailure. Call it before the new Revision is
// stored. scope and spared are the results of chooseScope.
func prepareRollback(
	tx *state.Txn, rev *object.Revision, p *plan.Plan, scope object.Scope, spared []string,
) (fallback string, _ *object.RollbackEffects) {
	running, previous := lastActivated(tx).Spec.Pins, tables.RevisionIn(tx, rev.Spec.Submodule)
	if own, ok := tables.RunningRevision(tx, ""); ok && previous.Status.Phase == "" { // a snapshot has been restored
		previous = own
	}
	effects := &object.RollbackEffects{Pins: running, Spares: spared}
	// If the previous revision is unproven, the new one inherits its fallback and its saved declarations.
	fallback, inherits := lastProven(tx, previous, p)
	switch {
	case previous.Spec.Submodule != rev.Spec.Submodule:
		fallback = takeOverProject(tx, rev.Spec.Submodule, previous, fallback, inherits)
		if inherits {
			effects.Undoes = previous.Name
		}
	case inherits:
		effects.Pins = specAfterRollback(tx, previous).Pins
		effects.Undoes = cmp.Or(previous.Status.Rollback, effects).Undoes
		effects.Spares = slices.Compact(slices.Sorted(slices.Values(append(sparedBy(tx, previous), spared...))))
	}
	// A missing project has no declarations to return to, so a rollback would delete its containers.
	isBack := func(pin object.Pin) bool { return pin.IsMissing() && !rev.Spec.Pin(pin.Name()).IsMissing() }
	if !tables.Cluster(tx).RollsBackOnFailure() || slices.ContainsFunc(running, isBack) {
		fallback = ""
	}
	hasFallback := fallback != "" && fallback != rev.Name
	deleteOutdated(tx, previous, scope, inherits && hasFallback)
	if hasFallback {
		p.SaveLastGood(tx, scope)
		rescue.KeepTaints(tx, rescue.IsOutOfService) // it states a fact, which no failure changes
	}
	for _, project := range spared {
		addToRollout(tx, tables.ActiveRevision(tx, project), rev, p)
	}
	if len(running)+len(rev.Spec.Pins) == 0 || tables.Level(tx) < object.OwnVerdictsLevel {
		return fallback, nil
	}
	isOutside := func(pin object.Pin) bool { return !scope.Covers(pin.Name()) }
	effects.Pins = slices.DeleteFunc(slices.Clone(effects.Pins), isOutside)
	return fallback, effects
}

// lastActivated is like tables.LatestRevision, but also has a result after a snapshot has been restored.
func lastActivated(r state.Reader) *object.Revision {
	rev, _ := state.Get[*object.Revision](r, state.Key{Name: tables.LastGoodRevision(r)})
	return cmp.Or(rev, &object.Revision{})
}

// lastProven returns the revision to roll back to if the commit after previous fails, or "" if no revision is known to
// work. isEarlier means that previous itself is not proven.
func lastProven(r state.Reader, previous *object.Revision, p *plan.Plan) (name string, isEarlier bool) {
	switch phase := previous.Status.Phase; {
	case continuesObservation(previous, p) && tables.HasLastGood(r, tables.ScopeOf(r, previous)):
	case phase == object.RevisionFailed && previous.IsRestored(): // the fallback itself has failed after a rollback
		return "", true
	case phase == object.RevisionConverged, previous.IsRestored():
		return previous.Name, false
	}
	return previous.Status.Fallback, true
}

// continuesObservation reports whether a commit changes no object while the previous revision is observed. It then
// takes that revision's place: it fails with it, and is rolled back to the same fallback.
func continuesObservation(previous *object.Revision, p *plan.Plan) bool {
	return previous.IsObserved() && len(p.Edits()) == 0
}

// takeOverProject returns the fallback of a followed project's commit, if the revision before it is the cluster's.
// proven and isEarlier are the results of lastProven.
//
// If the cluster's revision has added the project or moved its pin, it can no longer be rolled back: its fallback may
// not follow the project.
func takeOverProject(tx *state.Txn, project string, base *object.Revision, proven string, isEarlier bool) string {
	hasBrought := hasMoved(specAfterRollback(tx, base).Pin(project), tables.LatestRevision(tx).Spec.Pin(project))
	if hasBrought {
		tables.DeleteLastGood(tx, tables.ScopeOf(tx, base))
		editStatus(tx, base, func(s *object.RevisionStatus) { s.Fallback = "" })
	}
	running, ok := tables.RunningRevision(tx, project)
	if !ok || isEarlier && (hasBrought || proven == "") {
		return ""
	}
	return running.Name
}

// addToRollout lets the rollback of a project's revision undo what the plan of the cluster's revision does to that
// project. Otherwise the rollback would restore a mixture that has never run.
func addToRollout(tx *state.Txn, project, base *object.Revision, p *plan.Plan) {
	if !project.CanRollBack() {
		return
	}
	p.SaveLastGood(tx, object.Scope{Only: project.Spec.Submodule})
	if project.Status.Rollback != nil {
		editStatus(tx, project, func(s *object.RevisionStatus) { s.Rollback.Undoes = base.Name })
	}
}

func editStatus(tx *state.Txn, rev *object.Revision, change func(*object.RevisionStatus)) {
	edited := rev.DeepCopy()
	change(&edited.Status)
	tx.Require(rev) // it may get its verdict meanwhile
	tx.SetStatus(edited)
}

// deleteOutdated deletes the saved declarations in the scope of a new revision, and those of the revision that it
// replaces. If the new revision inherits, it keeps those in the scopes of both.
func deleteOutdated(tx *state.Txn, previous *object.Revision, scope object.Scope, inherits bool) {
	earlier := scope
	if scope.Only == "" {
		earlier = tables.ScopeOf(tx, previous)
	}
	for _, lastGood := range slices.Collect(state.List[*object.LastGood](tx, "")) {
		namespace := tables.NamespaceOfSource(state.KeyOf(lastGood))
		isCovered, wasCovered := scope.Covers(namespace), earlier.Covers(namespace)
		if isCovered != wasCovered || isCovered && !inherits {
			tx.Delete(lastGood)
		}
	}
}

// specAfterRollback returns the commits that would run after a rollback of an active revision.
func specAfterRollback(r state.Reader, rev *object.Revision) *object.RevisionSpec {
	running := lastActivated(r).Spec
	fallback, ok := state.Get[*object.Revision](r, state.Key{Name: rev.Status.Fallback})
	if !ok || rev.IsRestored() || rev.Status.Phase == object.RevisionConverged && !rev.IsObserved() {
		return &running
	}
	earlier := fallback.Spec.Pins // they are right as long as only one repository moves at a time, as in older versions
	if effects := rev.Status.Rollback; effects != nil {
		earlier = effects.Pins
	}
	running.Pins = submodules.Restore(running.Pins, earlier, tables.ScopeOf(r, rev))
	return running.Moved(rev.Spec.Submodule, cmp.Or(running.Pin(rev.Spec.Submodule).Commit, fallback.Spec.BaseCommit()))
}

// sparedBy returns the followed projects that a revision has changed, but that its rollback would leave alone.
func sparedBy(r state.Reader, rev *object.Revision) (projects []string) {
	stored := rev.Baseline().Scope
	projects = slices.DeleteFunc(tables.ScopeOf(r, rev).Except, func(name string) bool { return !stored.Covers(name) })
	return append(projects, cmp.Or(rev.Status.Rollback, &object.RollbackEffects{}).Spares...)
}
