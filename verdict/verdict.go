// Package verdict decides whether a commit has converged or failed, and whether it is rolled back. It reads no store
// and no clock: package controllers/revision collects the facts, and acts on the result. The manual's page on verdicts
// has the same rules in words. Start at Decide.
package verdict

import (
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Grace is how long new Pods may crash before that counts. What they need may still be starting.
const Grace = 10 * time.Second

// Baseline is what is known about a commit apart from the cluster's present state.
type Baseline struct {
	object.Baseline
	ActivatedAt time.Time // zero if it is unknown; then there are no deadlines
	ConvergedAt time.Time // set while the commit is observed
	CanRollBack bool      // the cluster has the setting, and a revision to return to
	// FallbackHasFailed means that this revision has failed too, while it was observed.
	FallbackHasFailed bool
	// EqualsFallback means that both declare the same objects, as when the commit only restores a volume.
	EqualsFallback bool
	// RestoreNeedsCommit means that a restore is running with backup settings that the fallback lacks.
	RestoreNeedsCommit bool
}

func (b *Baseline) isObserved() bool { return !b.ConvergedAt.IsZero() }

// Outcome is the state of a commit.
type Outcome int

const (
	Wait Outcome = iota
	Converged
	Failed
)

// Verdict is the result of Decide.
type Verdict struct {
	Outcome Outcome
	// Evidence is what has failed, or else what the commit waits for. The first fact matters most.
	Evidence  []Fact
	Unrelated []Fact // what is down, but not because of the commit
	Warnings  []Fact // guesses
	Unproven  []Fact // the Pods for which a rollout must not stop old ones yet

	RollBack bool
	Withheld *Objection // why a commit that has failed is not rolled back, although it could be

	RecheckAt time.Time // when the verdict may change although no fact does; zero for never
}

// Decide returns the verdict on a commit.
func Decide(baseline Baseline, facts Facts, now time.Time) Verdict {
	j := &judge{Baseline: baseline, facts: facts, now: now}
	if baseline.isObserved() {
		j.observe()
	} else {
		j.judgeRollout()
	}
	switch {
	case len(j.failed) > 0:
		j.verdict.Outcome, j.verdict.Evidence = Failed, j.failed
		j.decideRollback()
	case len(j.awaited) > 0:
		j.verdict.Outcome, j.verdict.Evidence = Wait, j.awaited
	default:
		j.verdict.Outcome = Converged
	}
	return j.verdict
}

// judge holds the state of one call of Decide.
type judge struct {
	Baseline
	facts Facts
	now   time.Time

	failed, awaited []Fact
	verdict         Verdict
}

// judgeRollout judges a commit that has not converged.
func (j *judge) judgeRollout() {
	pending := j.pending()
	hasTakenEffect := len(pending) == 0
	// Nothing fails while something else is still starting, because that may repair it.
	isEarly := !hasTakenEffect && !j.hasPassed(j.ActivatedAt.Add(Grace))
	isSettled := func(except []Fact) bool {
		isStarting := func(f Fact) bool { return !hasObject(except, f.Object) && j.isStarting(f) }
		return !isEarly && !slices.ContainsFunc(pending, isStarting)
	}
	answers := j.facts.Responses()
	answers = j.judgeResponses(answers, len(answers) > 0 && isSettled(withFailures(answers)))
	if slices.ContainsFunc(answers, Fact.hasFailed) || isSettled(nil) {
		j.judgeExits(hasTakenEffect)
		if len(j.awaited) == 0 {
			j.judgeProblems(hasTakenEffect)
		}
	}
	for _, f := range answers { // after the others, which may explain them
		j.add(f)
	}
	for _, f := range pending {
		if len(j.failed) > 0 && !j.CanRollBack {
			break // Only a rollback needs to know all failures, and finding them may read all Pods.
		}
		j.add(j.withDeadline(f))
	}
	j.explainStall(answers)
}

// explainStall puts failing pages first if they have made a rollout miss its deadline. That may be shorter than the
// time after which they fail the commit by themselves.
func (j *judge) explainStall(answers []Fact) {
	if len(j.failed) == 0 || j.failed[0].State != Stalled {
		return
	}
	for _, f := range withFailures(answers) {
		if hasObject(j.failed, f.Object) {
			f.State = Broken
			j.failed = slices.Insert(j.failed, 0, f)
			return
		}
	}
}

// observe judges a commit that has converged. Only crashes and failed requests count, and only if nothing else explains
// them: a node that restarts a minute after a release says nothing about that release.
func (j *judge) observe() {
	j.judgeExits(false)
	for _, f := range j.judgeResponses(j.facts.Responses(), true) {
		j.add(f)
	}
	j.failed = slices.DeleteFunc(j.failed, func(f Fact) bool { return j.doubt(f) != "" })
	j.verdict.Unproven = slices.DeleteFunc(j.verdict.Unproven, func(f Fact) bool {
		return !hasObject(j.failed, f.Object)
	})
	j.awaited = nil
}

// pending returns what has yet to take effect, without what is down for other reasons.
func (j *judge) pending() (pending []Fact) {
	for facts := range j.facts.Pending() {
		for _, f := range facts {
			if j.isUnrelated(f) {
				j.verdict.Unrelated = append(j.verdict.Unrelated, f)
			} else {
				pending = append(pending, f)
			}
		}
		if len(pending) > 0 {
			break
		}
	}
	return pending
}

// isStarting reports whether something is pending, and has no problem so far.
func (j *judge) isStarting(f Fact) bool {
	return f.State == Unfinished && (f.Object == nil || !j.facts.Trace(f.Object).IsFailing)
}

// judgeProblems judges what worked before the commit, and does not now.
func (j *judge) judgeProblems(hasTakenEffect bool) {
	problems := j.facts.Problems()
	isOpening := slices.ContainsFunc(problems, func(f Fact) bool { return f.State == Opening })
	for _, f := range problems {
		isLasting := f.State == Broken || f.State == Impaired && hasTakenEffect
		switch {
		case f.isGuess() && f.State != Opening:
			j.verdict.Warnings = append(j.verdict.Warnings, f)
		case isLasting && !isOpening:
			j.failed = append(j.failed, f)
		case hasTakenEffect:
			f.State = Unfinished
			j.add(j.withDeadline(f))
		}
	}
}

// add adds a fact to the awaited or the failed ones. A guess that would fail the commit becomes a warning.
func (j *judge) add(f Fact) {
	switch {
	case !f.hasFailed():
		j.awaited = append(j.awaited, f)
	case f.isGuess():
		j.verdict.Warnings = append(j.verdict.Warnings, f)
	default:
		j.failed = append(j.failed, f)
	}
}

// withDeadline returns a fact that is Stalled if it has made no progress for too long. No deadline begins before the
// commit became active, so no Pod is read during the first minutes.
func (j *judge) withDeadline(f Fact) Fact {
	if f.Object == nil || j.ActivatedAt.IsZero() {
		return f
	}
	deadline := j.facts.Deadline(f.Object)
	hasFailed := f.hasFailed()
	switch {
	case hasFailed && !lists(j.Retried, f.Object):
	case !j.hasPassed(j.ActivatedAt.Add(deadline)):
		if hasFailed { // before this commit, which may repair it
			f.State = Unfinished
		}
	case !hasFailed && f.Progress != nil && j.hasPassed(f.Progress(j.now).Add(deadline)):
		f.State = Stalled
	}
	return f
}

// hasPassed reports whether a time has been reached. If not, the verdict's RecheckAt is no later.
func (j *judge) hasPassed(t time.Time) bool {
	if !j.now.Before(t) {
		return true
	}
	if recheckAt := &j.verdict.RecheckAt; recheckAt.IsZero() || t.Before(*recheckAt) {
		*recheckAt = t
	}
	return false
}

// hasObject reports whether one of the facts is about an object, which may be nil.
func hasObject(facts []Fact, obj object.Object) bool {
	isSame := func(f Fact) bool { return object.SubjectOf(f.Object) == object.SubjectOf(obj) }
	return obj != nil && slices.ContainsFunc(facts, isSame)
}

// lists reports whether a list of a baseline has an object.
func lists(ids []string, obj object.Object) bool {
	return len(ids) > 0 && slices.Contains(ids, object.BaselineID(obj))
}
