package cli

import (
	"fmt"
	"io"
	"maps"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// printResult prints the commit's outcome.
func (w *waiter) printResult(out io.Writer, now time.Time) error {
	printLine := func(colour Colour, mark, text string) {
		fmt.Fprintf(out, "%s %s\n", colour.paint(out, mark), wrapIndented(text, widthOf(out), "  "))
	}
	found := w.matches()
	if len(found) == 0 {
		printLine(yellow, "✗", shortCommit(w.hash)+" "+w.skippedReason())
		return errNegative
	}
	r := found[0]
	commit := commitOf(r, w.cluster.Status.Revision)
	name := shortCommit(r.Spec.Commit) + " " + quoted(r.Spec.Subject)
	if commit.Requested != nil {
		printLine(red, "!", shortCommit(r.Spec.Commit)+" "+oneLine(commit.Requested.String()))
	}
	switch r.Status.Phase {
	case object.RevisionConverged:
		text := fmt.Sprintf("%s converged %s", name, ageText(r.Status.EndedAt, now)+" ago")
		if t := rolloutDuration(commit); t != "-" {
			text += ", " + t + " after it became active"
		}
		if !commit.Active {
			text += "; another commit is active now"
		}
		printLine(green, "✓", text)
		return nil
	case object.RevisionRejected:
		printLine(red, "✗", name+" was rejected:")
		printProblems(out, r.Status.Problems, commit.ProblemCount)
	case object.RevisionHeld:
		printLine(red, "✗", name+" is held: "+oneLine(r.Status.Message))
		if err := printHeld(out, commit); err != nil {
			return err
		}
	case object.RevisionSuperseded:
		printLine(yellow, "✗", name+" was superseded"+w.successor(r)+" before it converged")
	default:
		text := name + " failed: " + oneLine(r.Status.Message)
		if commit.RolledBack {
			text += ". It was rolled back: " + shortCommit(commit.Fallback) + " is active again"
		}
		printLine(red, "✗", text)
		if r.Status.ContainerFailed {
			const hint = "  `mainstay logs --commit %s` shows the logs of its failed Pods.\n"
			fmt.Fprintf(out, hint, shortCommit(r.Spec.Commit))
		}
	}
	return errNegative
}

// skippedReason says why the commit has no revision and never will.
func (w *waiter) skippedReason() string {
	head := shortCommit(newestCommit(&w.cluster.Status))
	if w.diverged {
		return fmt.Sprintf("was not applied, and branch %s moved to %s, which is not in the commit's history: "+
			"run `git fetch` to check whether %[2]s contains the commit; if not, rebase or merge",
			w.cluster.Status.Branch, head)
	}
	return fmt.Sprintf("was superseded by %s before it was applied: "+
		"`mainstay wait --commit %[1]s` waits for that commit", head)
}

// successor returns " by COMMIT" for the revision that replaced r, or "" if that revision is gone.
func (w *waiter) successor(r *object.Revision) string {
	next := object.Successor(r, maps.Values(w.revisions))
	if next == nil {
		return ""
	}
	return " by " + shortCommit(next.Spec.Commit) + " " + quoted(next.Spec.Subject)
}
