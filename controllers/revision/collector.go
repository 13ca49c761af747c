package revision

import (
	"iter"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/mainstay-cluster/mainstay/cluster/rescue"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/verdict"
)

// collector collects the facts about one revision from one version of the store. It implements verdict.Facts.
type collector struct {
	state.Reader
	verdict.Baseline
	rev       *object.Revision
	now       time.Time
	budgets   *budgetProgress
	temporary sets.Set[string] // see tables.TemporaryNamespaces
	health    *health.Comparison
	// isSimulated means that no node reports responses, and that the clock does not advance.
	isSimulated bool

	unmoved  []string      // the claims whose volumes should leave their nodes, and cannot
	returned []string      // the workloads with new Pods on drained nodes
	again    time.Duration // delay until the next check; 0 means wait for a change
}

func newCollector(r state.Reader, rev *object.Revision, baseline object.Baseline, now time.Time) *collector {
	c := &collector{Reader: r, rev: rev, now: now, health: health.Compare(r, rev, baseline, now)}
	c.budgets = &budgetProgress{Reader: r, namespaces: map[string]map[state.Key]time.Time{}}
	c.Baseline, c.temporary = verdict.Baseline{Baseline: baseline}, tables.TemporaryNamespaces(r)
	if at := rev.Status.ActivatedAt; at != nil {
		c.ActivatedAt = at.Time
	}
	if at := rev.Status.EndedAt; at != nil && rev.IsObserved() {
		c.ConvergedAt = at.Time
	}
	return c
}

// allowRollback tells the verdict whether an active revision can be rolled back.
func (c *collector) allowRollback(cluster *object.Cluster) {
	name := c.rev.Status.Fallback
	c.CanRollBack = !c.isSimulated && cluster.RollsBackOnFailure() && name != "" && name != c.rev.Name
	fallback, ok := state.Get[*object.Revision](c, state.Key{Name: name})
	if submodule := c.rev.Spec.Submodule; ok && fallback.Spec.Submodule != submodule { // only this repository goes back
		fallback, ok = tables.RevisionOf(c, submodule, fallback.Spec.CommitOf(submodule))
	}
	c.FallbackHasFailed = ok && fallback.Status.Phase == object.RevisionFailed
	c.EqualsFallback = !tables.HasLastGood(c, c.Scope)
	c.RestoreNeedsCommit = c.CanRollBack && c.Covers("") && rescue.NeedsNewTarget(c)
}

// decide returns the verdict, and schedules the next check.
func (c *collector) decide() verdict.Verdict {
	v := verdict.Decide(c.Baseline, c, c.now)
	c.requeueAfter(v.RecheckAt.Sub(c.now))
	c.requeueAfter(c.health.RecheckAt().Sub(c.now))
	return v
}

// Pending implements verdict.Facts. The later steps read all Pods or claims, so they usually run once for a revision.
func (c *collector) Pending() iter.Seq[[]verdict.Fact] {
	steps := []func() []verdict.Fact{
		func() []verdict.Fact {
			awaitingImages, evictions := c.pendingEvictions()
			declared := slices.Concat(c.pendingWorkloads(), growingClaims(c), pendingSecrets(c))
			preparations := slices.Concat(c.pendingBuilds(), c.pendingTransfers(), c.pendingBackups())
			return slices.Concat(preparations, awaitingImages, declared, evictions)
		},
		c.unstartedMoves,
		func() []verdict.Fact { return slices.Concat(c.outdatedStatus(), c.pendingRemovals(), c.pendingJoins()) },
		c.pendingTrials,
	}
	return func(yield func([]verdict.Fact) bool) {
		for _, step := range steps {
			facts := slices.DeleteFunc(step(), c.isOfOtherRepository)
			for i := range facts {
				c.excuseMachines(&facts[i])
			}
			if !yield(facts) {
				return
			}
		}
	}
}

// isOfOtherRepository reports whether a fact is outside the namespaces that the revision answers for. Only the
// cluster's repository can ask for a drain or a restore outside those.
func (c *collector) isOfOtherRepository(f verdict.Fact) bool {
	if f.Object == nil {
		return false
	}
	namespace := f.Object.GetNamespace()
	if c.Only != "" {
		return namespace != c.Only
	}
	isTemporary := c.temporary.Has(namespace) || object.SettingsOf(f.Object).Temporary
	return isTemporary || !f.IsRequested && !c.Covers(namespace)
}

// Covers reports whether the revision answers for a namespace.
func (c *collector) Covers(namespace string) bool {
	return c.Baseline.Covers(namespace) && (namespace == c.Only || !c.temporary.Has(namespace))
}

// Problems implements verdict.Facts.
func (c *collector) Problems() (facts []verdict.Fact) {
	for _, r := range c.health.Regressions() {
		if !c.isOnlyObserved(object.Subject(r.Subject)) {
			facts = append(facts, c.regression(r))
		}
	}
	// A new host has no deadline: a rollback would not free its port, and the owner may be about to stop an old proxy.
	if host, found := c.health.UnservedHost(); found {
		c.requeueAfter(recheckInterval)
		cause := func() string { return c.health.Explain(host).Cause }
		facts = append(facts, verdict.Fact{Basis: verdict.Observed, Text: cause})
	}
	opening, closed := c.health.SilentPods()
	for _, text := range opening {
		facts = append(facts, *pendingf("%s", text))
	}
	for _, text := range closed { // a release need not listen any more
		facts = append(facts, verdict.Fact{Basis: verdict.Guessed, Text: func() string { return text }})
	}
	return append(facts, c.changedAddresses()...)
}

func (c *collector) regression(r health.Regression) verdict.Fact {
	f := verdict.Fact{
		Object:   r.Object,
		Subject:  object.Subject(r.Subject),
		Basis:    verdict.Derived,
		Text:     func() string { return c.health.Explain(r.Subject).Cause },
		Progress: func(time.Time) time.Time { return c.health.LastStart() },
	}
	switch {
	case r.IsGuess:
		f.Basis = verdict.Guessed
	case r.AtPort:
		f.Basis = verdict.Observed
	}
	switch {
	case r.IsOpeningPort:
		f.State = verdict.Opening
	case r.Failing && r.IsRoot:
		f.State = verdict.Broken
	case r.Failing:
		f.State = verdict.Impaired
	}
	return f
}

// Deadline implements verdict.Facts.
func (c *collector) Deadline(obj object.Object) time.Duration { return tables.DeadlineOf(c, obj) }

// Trace implements verdict.Facts.
func (c *collector) Trace(obj object.Object) verdict.Trace {
	found := c.health.Trace(obj)
	trace := verdict.Trace{
		IsFailing:  found.IsFailing,
		AtNode:     found.IsAtNode(),
		NodeIsDown: found.IsAtNode() && found.Root.State == health.Down,
		LacksRoom:  found.LacksRoom(),
		Namespaces: []string{obj.GetNamespace(), found.Root.Subject.Namespace},
	}
	for _, dependency := range found.DependsOn {
		trace.Namespaces = append(trace.Namespaces, dependency.Namespace)
	}
	return trace
}

// objectOf returns the object of a subject, or nil.
func objectOf(r state.Reader, subject object.Subject) object.Object {
	kind, known := object.ByName(subject.Kind)
	if !known {
		return nil
	}
	obj, _ := state.GetKind(r, kind, state.Key{Namespace: subject.Namespace, Name: subject.Name})
	return obj
}

// hasPassed reports whether a time has been reached. If not, it asks for another check at that time.
func (c *collector) hasPassed(t time.Time) bool {
	wait := t.Sub(c.now)
	c.requeueAfter(wait)
	return wait <= 0
}

func (c *collector) requeueAfter(wait time.Duration) {
	if wait > 0 && (c.again == 0 || wait < c.again) {
		c.again = max(wait, 2*engine.Soon) // Simulations treat Soon as "now", and their clock never advances.
	}
}
