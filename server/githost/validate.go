package githost

import (
	"context"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/forge/review"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// predictTimeout bounds how long a push waits for the simulation of its effect on Pods. On a busy server, even
	// a small one takes seconds.
	predictTimeout = 15 * time.Second
	// These limit how many problems are listed to the user, and how many items of any other list.
	shownProblems = 50
	shownItems    = 10
)

// validateCommit rejects a commit of the followed branch if the cluster would not accept it, and says why.
func (t *pendingPush) validateCommit(ctx context.Context) error {
	isNew := tables.Cluster(t.Origin.Store.View()) == nil
	i := slices.IndexFunc(t.updates, func(u refUpdate) bool { return u.Name == t.branch && u.rejection == "" })
	if i < 0 {
		if isNew {
			t.rejectAll("the cluster must be initialized from branch " + t.branch.Short() + ": push that branch first")
		}
		return nil
	}
	u := &t.updates[i]
	result, err := t.Validate(ctx, gitsync.Proposal{Branch: t.branch.Short(), Commit: u.New, Objects: t.repo})
	if err != nil {
		return fmt.Errorf("read the commit: %w", err)
	}
	for _, note := range result.Notes {
		t.out.printf("%s", note.Text())
	}
	switch {
	case len(result.Problems) > 0:
		u.rejection = t.printProblems(result)
	case result.RolledBack:
		u.rejection = "this commit failed before and was rolled back, so it is not retried: push another commit"
	case result.Hold != nil:
		u.rejection = t.printDeletions(ctx, result)
	case result.Unchecked, result.RepeatsFailure:
		t.newCluster = result.NewCluster
	default:
		t.newCluster = result.NewCluster
		t.printPrediction(ctx, result)
	}
	if u.rejection != "" && isNew {
		t.rejectAll("the cluster must be initialized from branch " + t.branch.Short() + ", which was rejected")
	}
	t.enforceAtomic()
	return nil
}

// printProblems lists the problems as `mainstay lint` does.
func (t *pendingPush) printProblems(v gitsync.DryRunResult) (reason string) {
	for _, problem := range v.Problems[:min(shownProblems, len(v.Problems))] {
		t.out.printf("%s", problem.Text())
	}
	if remaining := len(v.Problems) - shownProblems; remaining > 0 {
		t.out.printf("… and %d more: `mainstay lint` in the repository shows all", remaining)
	}
	if len(v.Problems) == 1 {
		return "the commit has a problem: see above"
	}
	return fmt.Sprintf("the commit has %d problems: see above", len(v.Problems))
}

// printDeletions lists the objects that a commit would delete, and explains how to confirm it.
func (t *pendingPush) printDeletions(ctx context.Context, v gitsync.DryRunResult) (reason string) {
	t.out.printf("This commit must be confirmed: %s.", v.Hold.Reason())
	if report, err := t.predict(ctx, v); err == nil {
		deleted := slices.DeleteFunc(report.Objects, func(c plan.ObjectChange) bool { return c.Action != plan.Delete })
		for _, c := range deleted[:min(shownItems, len(deleted))] {
			t.out.printf("  - %s %s was at %s:%d", c.Kind, path.Join(c.Namespace, c.Name), c.Path, c.Line)
		}
		if remaining := len(deleted) - shownItems; remaining > 0 {
			t.out.printf("  … and %d more: `mainstay plan` shows all", remaining)
		}
	}
	t.out.printf("To confirm, add this line to the commit message with `git commit --amend`, and push again:")
	t.out.printf("")
	for _, line := range v.Hold.Trailers() {
		t.out.printf("%s", line)
	}
	t.out.printf("")
	return "the commit must be confirmed: see above"
}

func (t *pendingPush) predict(ctx context.Context, v gitsync.DryRunResult) (effect.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, predictTimeout)
	defer cancel()
	return t.Predict(ctx, v)
}

// printPrediction prints a one-line summary of the commit's effect. A cluster without a revision has no plan to
// summarize.
func (t *pendingPush) printPrediction(ctx context.Context, v gitsync.DryRunResult) {
	cluster := tables.Cluster(t.Origin.Store.View())
	if cluster == nil || cluster.Status.Revision == "" {
		t.out.printf("This commit initializes the cluster. Declared objects: %d.", len(v.Desired))
		return
	}
	report, err := t.predict(ctx, v)
	if err != nil {
		t.Log.Debug("cannot plan a push", "err", err)
		t.out.printf("The effect of this commit could not be planned, so this push shows no warnings about it.")
		return
	}
	report.Held = nil // the commit message has confirmed the deletions
	if ok, reason := (&review.Review{Report: report}).Verdict(); ok {
		t.out.printf("%s.", reason)
	} else {
		t.out.printf("Warning: %s.", reason)
	}
	for _, image := range report.Images {
		t.out.printf("  %s", image.Text())
	}
	for _, topic := range report.Topics() {
		if len(topic.Items) > 0 {
			t.out.printf("%s:", topic.Title)
		}
		for _, item := range topic.Items[:min(shownItems, len(topic.Items))] {
			t.out.printf("  %s", item)
		}
		if remaining := len(topic.Items) - shownItems; remaining > 0 {
			t.out.printf("  … and %d more", remaining)
		}
	}
}
