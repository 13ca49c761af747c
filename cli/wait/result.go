package wait

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/history"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// printResult prints the commit's outcome.
func (w *waiter) printResult(out io.Writer, now time.Time) error {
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
	name := display.ShortCommit(r.Spec.Commit) + " " + output.Quoted(r.Spec.Subject)
	if commit.Requested != nil {
		printLine(output.Red, "!", display.ShortCommit(r.Spec.Commit)+" "+output.OneLine(commit.Requested.String()))
	}
	switch r.Status.Phase {
	case object.RevisionConverged:
		text := fmt.Sprintf("%s converged %s", name, output.AgeText(r.Status.EndedAt, now)+" ago")
		if t := history.RolloutDuration(commit); t != "-" {
			text += ", " + t + " after it became active"
		}
		// The Cluster has a watch of its own, so it may still name an earlier revision.
		if !commit.Active && w.successor(r) != "" {
			text += "; another commit is active now"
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
		text := name + " failed: " + output.OneLine(r.Status.Message)
		if commit.RolledBack {
			text += ". It was rolled back: " + display.ShortCommit(commit.Fallback) + " is active again"
		}
		printLine(output.Red, "✗", text)
		if r.Status.ContainerFailed {
			const hint = "  `mainstay logs --commit %s` shows the logs of its failed Pods.\n"
			fmt.Fprintf(out, hint, display.ShortCommit(r.Spec.Commit))
		}
	}
	return command.ErrNegative
}

// skippedReason says why the commit has no revision and never will.
func (w *waiter) skippedReason() string {
	head := display.ShortCommit(newestCommit(&w.cluster.Status))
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
	return " by " + display.ShortCommit(next.Spec.Commit) + " " + output.Quoted(next.Spec.Subject)
}

const (
	// waitHealthTimeout limits how long `wait` delays its exit to ask for the cluster's health.
	waitHealthTimeout = time.Minute
	// awaitNodesInterval is the pause between two such requests while the servers wait for the nodes.
	awaitNodesInterval = 200 * time.Millisecond
)

func (w *waiter) hasConverged() bool {
	found := w.matches()
	return len(found) == 1 && found[0].Status.Phase == object.RevisionConverged
}

// awaitNodes returns the cluster's health, and errDecided, once the nodes have reported to servers that have just
// started. The report is empty if it cannot be read.
func (w *waiter) awaitNodes(ctx context.Context, c *client.Client) (health.Report, error) {
	isAwaiting := func(f health.Finding) bool { return f.Reason == health.ReasonAwaitingNodes }
	for {
		report := readHealth(ctx, c)
		i := slices.IndexFunc(report.Findings, isAwaiting)
		switch {
		case ctx.Err() != nil && w.unconfirmed != "":
			return report, context.Cause(ctx)
		case i < 0:
			return report, errDecided
		}
		w.unconfirmed = output.OneLine(report.Findings[i].Cause)
		w.showProgress(time.Now())
		backoff.Sleep(ctx, awaitNodesInterval)
	}
}

func readHealth(ctx context.Context, c *client.Client) health.Report {
	ctx, cancel := context.WithTimeout(client.WithOptionalReads(ctx), waitHealthTimeout)
	defer cancel()
	report, err := client.ReadHealth(ctx, c, "")
	if err != nil {
		return health.Report{}
	}
	return report
}

// printHealth warns if something is failing although the commit has converged.
func printHealth(out io.Writer, report health.Report) {
	if report.State.IsFailing() {
		text := fmt.Sprintf("The cluster is %s: %s. See `mainstay health`.", report.State, output.OneLine(report.Cause))
		fmt.Fprintf(out, "%s %s\n", output.Yellow.Paint(out, "!"), output.WrapIndented(text, output.WidthOf(out), "  "))
	}
}
