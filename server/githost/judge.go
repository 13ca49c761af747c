package githost

import (
	"context"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/review"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// foretellWithin bounds how long a push waits for the simulation of its effect on Pods.
	foretellWithin = 5 * time.Second
	// shownProblems and shownDeletions limit how many problems and deletions are listed to the user.
	shownProblems  = 50
	shownDeletions = 10
)

// judge refuses a commit of the followed branch if the cluster would not accept it, and says why.
func (t *pendingPush) judge(ctx context.Context) error {
	isNew := tables.Cluster(t.Origin.Store.View()) == nil
	i := slices.IndexFunc(t.moves, func(m move) bool { return m.Name == t.branch && m.refused == "" })
	if i < 0 {
		if isNew {
			t.refuse("the cluster begins with branch " + t.branch.Short() + ": push that one first")
		}
		return nil
	}
	m := &t.moves[i]
	verdict, err := t.Judge(ctx, gitsync.Proposal{Branch: t.branch.Short(), Commit: m.New, Objects: t.repo})
	if err != nil {
		return fmt.Errorf("read the commit: %w", err)
	}
	for _, note := range verdict.Notes {
		t.out.say("%s", note.Text())
	}
	switch {
	case len(verdict.Problems) > 0:
		m.refused = t.reject(verdict)
	case verdict.Failed:
		m.refused = "its rollout has failed before and was taken back, so it is not tried again: push another commit"
	case verdict.Hold != nil:
		m.refused = t.hold(ctx, verdict)
	default:
		t.begins = verdict.Begins
		t.foretell(ctx, verdict)
	}
	if m.refused != "" && isNew {
		t.refuse("the cluster begins with branch " + t.branch.Short() + ", which is refused")
	}
	t.allOrNone()
	return nil
}

// reject lists the problems as `mainstay lint` does.
func (t *pendingPush) reject(v gitsync.Verdict) (why string) {
	for _, problem := range v.Problems[:min(shownProblems, len(v.Problems))] {
		t.out.say("%s", problem.Text())
	}
	if left := len(v.Problems) - shownProblems; left > 0 {
		t.out.say("… and %d more: `mainstay lint` in the repository shows all", left)
	}
	if len(v.Problems) == 1 {
		return "it has a problem: see above"
	}
	return fmt.Sprintf("it has %d problems: see above", len(v.Problems))
}

// hold lists the objects that a commit would delete, and explains how to confirm it.
func (t *pendingPush) hold(ctx context.Context, v gitsync.Verdict) (why string) {
	t.out.say("This commit must be confirmed: %s.", v.Hold.Reason())
	if report, err := t.report(ctx, v); err == nil {
		deleted := slices.DeleteFunc(report.Objects, func(c plan.ObjectChange) bool { return c.Action != plan.Delete })
		for _, c := range deleted[:min(shownDeletions, len(deleted))] {
			t.out.say("  - %s %s was at %s:%d", c.Kind, path.Join(c.Namespace, c.Name), c.Path, c.Line)
		}
		if left := len(deleted) - shownDeletions; left > 0 {
			t.out.say("  … and %d more: `mainstay plan` shows all", left)
		}
	}
	t.out.say("If that is intended, add this line to its message with `git commit --amend`, and push again:")
	t.out.say("")
	t.out.say("%s", v.Hold.Confirm)
	t.out.say("")
	return "it would delete much: see above"
}

func (t *pendingPush) report(ctx context.Context, v gitsync.Verdict) (plan.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, foretellWithin)
	defer cancel()
	return t.Foretell(ctx, v)
}

// foretell prints a one-line summary of the commit's effect. A cluster without a revision has no plan to summarize.
func (t *pendingPush) foretell(ctx context.Context, v gitsync.Verdict) {
	cluster := tables.Cluster(t.Origin.Store.View())
	if cluster == nil || cluster.Status.Revision == "" {
		t.out.say("The cluster begins with this commit. Objects that it declares: %d.", len(v.Desired))
		return
	}
	report, err := t.report(ctx, v)
	if err != nil {
		t.Log.Debug("cannot plan a push", "err", err)
		return
	}
	report.Held = nil // the commit message has confirmed the deletions
	if good, why := (&review.Review{Report: report}).Verdict(); good {
		t.out.say("%s.", why)
	} else {
		t.out.say("Mind that %s.", why)
	}
}
