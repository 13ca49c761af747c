package gitsync

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/cluster/reload"
	"github.com/mainstay-cluster/mainstay/gitsync/submodules"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Activation is what a new revision needs in order to be judged and rolled back.
type Activation struct {
	Fallback string
	Baseline object.Baseline
	Untried  []object.UntriedConfig
}

// PrepareActivation returns the Activation of a revision, saves the declarations that a rollback needs, and requests
// backups. The plan must already be applied in tx, and not in before. Call it before the new Revision is stored.
func PrepareActivation(
	tx *state.Txn, before state.Reader, rev *object.Revision, p *plan.Plan, now time.Time,
) Activation {
	previous, _ := state.Get[*object.Revision](tx, state.Key{Name: tables.Cluster(tx).Status.Revision})
	predecessor, startsAfresh := previous, submodules.StartsAfresh(previous, rev.Spec.Submodule)
	if startsAfresh {
		predecessor = submodules.Predecessor(tx, rev.Spec.Submodule)
	}
	a := Activation{Fallback: prepareRollback(tx, rev, p), Baseline: p.Baseline(tx, predecessor)}
	if tables.Level(tx) < object.HealthLevel {
		return a
	}
	edits := p.Edits()
	health.Expect(&a.Baseline, health.Commit{Before: before, After: tx, Edits: edits}, now)
	switch {
	case startsAfresh:
		isInherited := func(e object.Expectation) bool { return e.Revision != "" }
		a.Baseline.Expected = slices.DeleteFunc(a.Baseline.Expected, isInherited)
	case continuesObservation(previous, p):
		a.Baseline.Expected = observedSubjects(previous)
	}
	submodules.Confine(&a.Baseline, &rev.Spec, maps.Keys(edits))
	if tables.Level(tx) < object.SafeguardsLevel {
		return a
	}
	for _, u := range reload.Untried(before, tx, slices.Collect(maps.Keys(edits))) {
		u.Revision, u.Since = rev.Name, *timestamp(now)
		u.Line = strings.Join(edits[u.Config](), ", ")
		a.Untried = append(a.Untried, u)
	}
	if previous != nil {
		a.Untried = mergeUntried(a.Untried, previous, p.Intent().RevertsActive)
	}
	p.RequestUpdateBackups(tx, before, rev.Name, now)
	return a
}

// observedSubjects returns the workloads and Services that a revision is observed for.
func observedSubjects(rev *object.Revision) (subjects []object.Expectation) {
	for _, e := range rev.Baseline().Expected {
		if e.IsLongRunning() || e.Kind == "Service" {
			e.Revision = cmp.Or(e.Revision, rev.Name)
			subjects = append(subjects, e)
		}
	}
	return subjects
}

// mergeUntried adds what the previous revision has left untried. A revert takes its changes back.
func mergeUntried(untried []object.UntriedConfig, previous *object.Revision, isRevert bool) []object.UntriedConfig {
	for _, earlier := range previous.Status.Untried {
		i := slices.IndexFunc(untried, func(u object.UntriedConfig) bool {
			return u.Workload == earlier.Workload && u.Config == earlier.Config
		})
		switch {
		case i < 0:
			untried = append(untried, earlier)
		case isRevert && earlier.Revision == previous.Name:
			untried = slices.Delete(untried, i, i+1)
		}
	}
	return untried[:min(len(untried), object.MaxBaseline)]
}
