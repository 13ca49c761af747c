package gitsync

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/cluster/reload"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Activation is what a new revision needs in order to be judged and rolled back.
type Activation struct {
	Fallback string
	Rollback *object.RollbackEffects
	Baseline object.Baseline
	Untried  []object.UntriedConfig
}

// PrepareActivation returns the Activation of a revision, saves the declarations that a rollback needs, and requests
// backups. The plan must already be applied in tx, and not in before. Call it before the new Revision is stored.
func PrepareActivation(
	tx *state.Txn, before state.Reader, rev *object.Revision, p *plan.Plan, now time.Time,
) (a Activation) {
	previous, edits := tables.RevisionIn(tx, rev.Spec.Submodule), p.Edits()
	if previous.Status.Phase != "" {
		a.Baseline = p.Baseline(tx, previous)
	}
	if tables.Level(tx) >= object.HealthLevel {
		commit := health.Commit{Before: before, After: tx, Edits: edits, Submodule: rev.Spec.Submodule}
		health.Expect(&a.Baseline, commit, now)
		if continuesObservation(previous, p) {
			a.Baseline.Expected = observedSubjects(tx, previous)
		}
	}
	scope, spared := chooseScope(tx, rev, p, a.Baseline.Expected)
	a.Baseline = a.Baseline.Within(scope)
	a.Fallback, a.Rollback = prepareRollback(tx, rev, p, scope, spared)
	if tables.Level(tx) < object.SafeguardsLevel {
		return a
	}
	for _, u := range reload.Untried(before, tx, slices.Collect(maps.Keys(edits))) {
		u.Revision, u.Since = rev.Name, *timestamp(now)
		u.Line = strings.Join(edits[u.Config](), ", ")
		a.Untried = append(a.Untried, u)
	}
	reverted := ""
	if p.Intent().RevertsActive {
		reverted = previous.Name
	}
	a.Untried = mergeUntried(a.Untried, tables.LatestRevision(tx).Status.Untried, reverted)
	p.RequestUpdateBackups(tx, before, rev.Name, now)
	return a
}

// chooseScope returns the scope of a new revision. A revision of the cluster's repository takes over the followed
// projects that it affects, unless their own commits are rolling out. spared lists those that it edits all the same.
func chooseScope(
	r state.Reader, rev *object.Revision, p *plan.Plan, expected []object.Expectation,
) (scope object.Scope, spared []string) {
	if rev.Spec.Submodule != "" || len(rev.Spec.Pins) == 0 {
		return object.Scope{Only: rev.Spec.Submodule}, nil
	}
	isEdited, isExpected := map[string]bool{}, map[string]bool{}
	for edit := range p.Edits() {
		isEdited[edit.Namespace] = true
		if edit.Kind == "Namespace" {
			isEdited[edit.Name] = true
		}
	}
	for _, e := range expected {
		isExpected[e.Namespace] = true
	}
	previous := tables.ActiveRevision(r, "")
	inherits := previous.Status.Phase != object.RevisionConverged || continuesObservation(previous, p)
	for _, pin := range rev.Spec.Pins {
		project := pin.Name()
		owner := tables.RevisionIn(r, project)
		isRollingOut := owner.Spec.Submodule == project && owner.Status.Phase == object.RevisionActive
		isInherited := inherits && owner.Name == previous.Name
		isAffected := isEdited[project] || isExpected[project] || isInherited
		if hasMoved(tables.LatestRevision(r).Spec.Pin(project), pin) || isAffected && !isRollingOut {
			continue
		}
		scope.Except = append(scope.Except, project)
		if isEdited[project] {
			spared = append(spared, project)
		}
	}
	return scope, spared
}

// hasMoved reports whether two pins of a project differ in more than the commit that Git records for the submodule.
func hasMoved(before, after object.Pin) bool {
	before.Gitlink = after.Gitlink
	return before != after
}

// observedSubjects returns the workloads and Services that a revision is observed for.
func observedSubjects(r state.Reader, rev *object.Revision) (subjects []object.Expectation) {
	baseline, _ := tables.BaselineOf(r, rev, nil) // an unreadable one has no subjects
	for _, e := range baseline.Expected {
		if e.IsLongRunning() || e.Kind == "Service" {
			e.Revision = cmp.Or(e.Revision, rev.Name)
			subjects = append(subjects, e)
		}
	}
	return subjects
}

// mergeUntried adds what earlier revisions have left untried. A revert takes back the changes of the revision reverted.
func mergeUntried(untried, left []object.UntriedConfig, reverted string) []object.UntriedConfig {
	for _, earlier := range left {
		i := slices.IndexFunc(untried, func(u object.UntriedConfig) bool {
			return u.Workload == earlier.Workload && u.Config == earlier.Config
		})
		switch {
		case i < 0:
			untried = append(untried, earlier)
		case earlier.Revision == reverted:
			untried = slices.Delete(untried, i, i+1)
		}
	}
	return untried[:min(len(untried), object.MaxBaseline)]
}
