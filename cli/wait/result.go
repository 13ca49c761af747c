package wait

import (
	"fmt"
	"io"
	"maps"
	"time"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/history"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/timeline"
)

// printResult prints the commit's outcome.
func (w *waiter) printResult(out io.Writer, report health.Report, now time.Time) error {
	printLine := func(colour output.Colour, mark, text string) {
		fmt.Fprintf(out, "%s %s\n", colour.Paint(out, mark), output.WrapIndented(text, output.WidthOf(out), "  "))
	}
	found := w.matches()
	if len(found) == 0 {
		printLine(output.Yellow, "✗", display.ShortCommit(w.hash)+" "+w.skippedReason())
		return command.ErrNegative
	}
	r := found[0]
	commit := history.CommitOf(r, w.cluster.Status.Revision)
	name := titleOf(r)
	for _, note := range ignoredTrailers(r) {
		printLine(output.Yellow, "!", output.OneLine(note.Message))
	}
	if commit.Requested != nil {
		printLine(output.Red, "!", display.ShortCommit(r.Spec.Commit)+" "+output.OneLine(commit.Requested.String()))
	}
	history.PrintRestores(out, commit)
	switch r.Status.Phase {
	case object.RevisionConverged:
		for _, note := range commit.Notes {
			if note.Code == object.CodeReplacedVolume {
				printLine(output.Yellow, "!", output.OneLine(note.Message))
			}
		}
		text := fmt.Sprintf("%s converged %s", name, output.AgeText(r.Status.EndedAt, now)+" ago")
		if t := history.RolloutDuration(commit); t != "-" {
			text += ", " + t + " after it became active"
		}
		// The Cluster has a watch of its own, so it may still name an earlier revision.
		isRunning := commit.Active || w.successor(r) == ""
		if !isRunning {
			text += "; another commit is active now"
		}
		if outage, isDown := affectedOutage(r, report); isDown && isRunning {
			ago, how := output.AgeText(r.Status.EndedAt, now), "is down now"
			if hasRecovered(outage) {
				how = "has recovered only recently"
			}
			printLine(output.Yellow, "!", name+" was rolled out "+ago+" ago, but some of what it changed "+how)
			return nil
		}
		printLine(output.Green, "✓", text)
		if r.Status.Message != "" {
			printLine(output.Yellow, "!", output.OneLine(r.Status.Message))
		}
		return nil
	case object.RevisionRejected:
		printLine(output.Red, "✗", name+" was rejected:")
		output.PrintProblems(out, r.Status.Problems, commit.ProblemCount)
	case object.RevisionHeld:
		printLine(output.Red, "✗", name+" is held: "+output.OneLine(r.Status.Message))
		if err := history.PrintHeld(out, commit); err != nil {
			return err
		}
	case object.RevisionSuperseded:
		printLine(output.Yellow, "✗", name+" was superseded"+w.successor(r)+" before it converged")
	default:
		cause, _ := object.SplitFailure(output.OneLine(r.Status.Message))
		if rollback := w.rollbackResult(r); rollback != "" {
			printLine(output.Red, "✗", name+" failed"+rollback)
			printDetail(out, "Cause: "+cause)
		} else {
			printLine(output.Red, "✗", name+" failed: "+cause)
		}
	}
	return command.ErrNegative
}

// rollbackResult completes the message of a revision that has failed. It returns "" if there was no rollback.
func (w *waiter) rollbackResult(r *object.Revision) string {
	if !r.Status.RolledBack || r.RepeatsFailure() {
		return ""
	}
	running := timeline.FallbackCommit(r, maps.Values(w.revisions))
	text := ". It was rolled back: " + display.ShortCommit(running) + " is active again"
	switch fallback := w.revisions[r.Status.Fallback]; {
	case fallback == nil:
	case w.awaitsRollback:
		text += ", but has not converged yet"
	case fallback.Status.Phase == object.RevisionFailed:
		text += ", but has failed too: " + output.OneLine(fallback.Status.Message)
	case fallback.Status.Phase == object.RevisionConverged:
		text += ", and has converged"
	}
	return text
}

// skippedReason says why the commit has no revision and never will.
func (w *waiter) skippedReason() string {
	head := display.ShortCommit(newestCommit(w.status()))
	if w.diverged {
		return fmt.Sprintf("was not applied, and branch %s moved to %s, which is not in the commit's history: "+
			"run `git fetch` to check whether %[2]s contains the commit; if not, rebase or merge",
			w.status().Branch, head)
	}
	return fmt.Sprintf("was superseded by %s before it was applied: "+
		"`mainstay wait --commit %[1]s` waits for that commit", head)
}

// successor returns " by COMMIT" for the revision that replaced r, or "" if that revision is gone.
func (w *waiter) successor(r *object.Revision) string {
	next := object.Successor(r, w.revisionsOf(w.submodule))
	if next == nil {
		return ""
	}
	return " by " + display.ShortCommit(next.Spec.Commit) + " " + output.Quoted(next.Spec.Subject)
}

// printHealth warns if something is failing although a revision has converged.
func printHealth(out io.Writer, r *object.Revision, report health.Report, now time.Time) {
	warn := func(text string) {
		fmt.Fprintf(out, "%s %s\n", output.Yellow.Paint(out, "!"), output.WrapIndented(text, output.WidthOf(out), "  "))
	}
	var problems []health.Finding
	var hosts []string
	for _, f := range report.Findings {
		switch {
		case mayHaveMended(r, f, now):
			hosts = append(hosts, f.Root.Host)
		case f.State.IsFailing():
			problems = append(problems, f)
		}
	}
	if len(hosts) > 0 {
		warn(display.FirstFew(hosts) + " had 5xx errors before this commit converged. " +
			"`mainstay health` reports them until requests have succeeded for a minute.")
	}
	if len(problems) == 0 || !report.State.IsFailing() || problems[0].IsNote() {
		return
	}
	worst := problems[0]
	text := fmt.Sprintf("The cluster is %s: %s. See `mainstay health`", worst.State, output.OneLine(worst.Cause))
	if len(problems) > 1 {
		text += " for " + display.Plural(len(problems)-1, "more problem")
	}
	warn(text + ".")
}
