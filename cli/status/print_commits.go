package status

import (
	"cmp"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/mainstay-cluster/mainstay/cli/history"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
)

// commits returns the rows about the branch and the active commit.
func (p *printer) commits(s Status) [][]output.Cell {
	if s.hidesCommits() {
		return nil
	}
	return slices.Concat(
		output.Labeled("Branch", p.branch(s.Repository)...),
		output.Labeled("Follows", followedCells(s.Repository.Followed)...),
		output.Labeled("Active", p.activeCommit(s.Revision, s.scope)...),
		output.Labeled("Not running", output.PlainCells(s.Untried...)...),
		output.Labeled("Previews", previewCells(s.Repository.Previews)...))
}

func (p *printer) activeCommit(c *history.Commit, scope trailer.Scope) []output.Cell {
	if c == nil {
		return output.PlainCells("none yet")
	}
	cells := output.PlainCells(display.ShortCommit(c.Commit)+" "+c.Title(), p.commitDetails(*c))
	if c.Requested != nil {
		cells = append(cells, output.Red.Cell("it "+output.OneLine(c.Requested.String())))
	}
	const violated = "it stays active, but the next commit must fix its policy violations"
	return slices.Concat(cells, noteCells(violated, c.Violations), noteCells(upgrade.Advice(scope), c.Deferred))
}

// noteCells returns a heading and the first few notes, or nothing if there are no notes.
func noteCells(heading string, notes []object.Problem) []output.Cell {
	if len(notes) == 0 {
		return nil
	}
	cells := []output.Cell{output.Yellow.Cell(heading)}
	for _, p := range notes[:min(len(notes), shownItems)] {
		cells = append(cells, output.Plain(p.Text()))
	}
	if len(notes) > shownItems {
		cells = append(cells, output.Plain("and more; `mainstay plan` lists them all"))
	}
	return cells
}

func (p *printer) branch(r Repository) []output.Cell {
	cells := output.PlainCells(branchText(r))
	if r.Warning != "" {
		cells = append(cells, output.Yellow.Cell(output.OneLine(r.Warning)))
	}
	if r.Error == "" || r.Head == "" {
		return cells
	}
	cells = append(cells, output.Red.Cell(output.OneLine(r.Error)))
	if r.ErrorAt != nil {
		age := output.AgeText(r.ErrorAt, p.now)
		cells = append(cells, output.Plain("failing for "+age+"; running workloads are not affected"))
	}
	return cells
}

func branchText(r Repository) string {
	if r.URL == "" {
		return "unknown"
	}
	text := fmt.Sprintf("%s of %s", cmp.Or(r.Branch, "the default branch"), r.URL)
	if r.Path != "" && r.Path != "." {
		text += ", path " + r.Path
	}
	if r.Head != "" {
		text += ", at " + display.ShortCommit(r.Head)
	}
	return output.OneLine(text)
}

func (p *printer) commitDetails(c history.Commit) string {
	text := fmt.Sprintf("by %s, %s · %s", output.AuthorName(c.Author), output.Ago(c.Time.Time, p.now),
		history.CommitCounts(c))
	switch {
	case c.Phase == object.RevisionConverged && history.RolloutDuration(c) != "-":
		text += " · converged in " + history.RolloutDuration(c)
	case c.Activated != nil && c.Phase == object.RevisionActive:
		text += " · active for " + duration.HumanDuration(p.now.Sub(c.Activated.Time))
	case c.Phase == object.RevisionFailed:
		text += " · failed"
	}
	return text
}

// unlockedCells names the inputs that a rebuild would have to fetch.
func unlockedCells(inputs []string) []output.Cell {
	if len(inputs) == 0 {
		return nil
	}
	return output.PlainCells(output.OneLine(display.FirstFew(inputs)),
		"a rebuild would have to fetch them: run `mainstay lock`")
}

// queueCells describes the commits that wait for their checks, newest first.
func queueCells(queue []object.QueuedCommit) (cells []output.Cell) {
	for _, q := range slices.Backward(queue) {
		cells = append(cells, output.Plain(display.ShortCommit(q.Commit)+": "+output.OneLine(q.Text())))
	}
	return cells
}

func movedCells(inputs []MovedInput) []output.Cell {
	if len(inputs) == 0 {
		return nil
	}
	var lines []string
	for _, in := range inputs {
		lines = append(lines, fmt.Sprintf("the branch of %s has moved from %s to %s",
			output.OneLine(in.URL), display.ShortCommit(in.Pinned), display.ShortCommit(in.Head)))
	}
	return output.PlainCells(append(lines, "to deploy that, run `mainstay update` and commit")...)
}

// commitHeading begins the section about a commit that the cluster does not run.
func (p *printer) commitHeading(outcome string, c *history.Commit) {
	commit := display.ShortCommit(c.Commit) + " " + output.OneLine(c.Subject)
	p.heading(fmt.Sprintf("%s: %s (%s, %s)", outcome, commit, output.AuthorName(c.Author),
		output.Ago(c.Time.Time, p.now)))
}

func (p *printer) problems(s Status) {
	if s.Rejected == nil {
		return
	}
	r := s.Rejected
	p.commitHeading("Rejected", r)
	remaining := r.ProblemCount
	groups := output.GroupProblems(r.Problems)
	for _, group := range groups[:min(len(groups), shownItems)] {
		p.line("  " + output.WrapIndented(group.Line(), output.WidthOf(p.w), "    "))
		remaining -= len(group)
	}
	if remaining > 0 && len(r.Problems) == 0 {
		p.line("  " + output.WrapIndented(output.HiddenProblems(remaining), output.WidthOf(p.w), "    "))
	} else if remaining > 0 {
		p.line(fmt.Sprintf("  … and %d more: `mainstay describe revision %s`", remaining, r.Name))
	}
}

// heldCommit prints why the branch's head is held.
func (p *printer) heldCommit(c *history.Commit) {
	if c == nil {
		return
	}
	p.commitHeading("Held", c)
	if len(c.Problems) == 0 && c.Confirm != "" { // no list of deletions says why
		fmt.Fprintf(p.w, "  %s\n", output.OneLine(c.Message))
	}
	p.err = cmp.Or(p.err, history.PrintHeld(p.w, *c))
}

// retryAdvice says what to do about a commit that was rolled back.
const retryAdvice = "Push a fix, or push an empty commit to retry."

// rolledBack prints why the branch's head was rolled back.
func (p *printer) rolledBack(s Status) {
	c := s.RolledBack
	if c == nil {
		return
	}
	message := "  " + output.WrapIndented(output.OneLine(c.Message), output.WidthOf(p.w), "  ")
	if c.RepeatsFailure() {
		p.commitHeading("Not deployed", c)
		p.line(message)
		return
	}
	p.commitHeading("Rolled back", c)
	p.line(message)
	p.line("  `mainstay logs --commit " + display.ShortCommit(c.Commit) + "` shows the logs of its Pods.")
	p.line("  " + output.WrapIndented(retryAdvice, output.WidthOf(p.w), "  "))
}

// missedBackups warns of the backups that a commit has converged without. A failure names them in its message.
func (p *printer) missedBackups(c *history.Commit) {
	if c == nil || c.Phase != object.RevisionConverged || len(c.MissedBackups) == 0 {
		return
	}
	p.heading("Deployed without a backup")
	for _, m := range c.MissedBackups {
		p.line("  " + output.WrapIndented(output.OneLine(m.String()), output.WidthOf(p.w), "    "))
	}
}

// notes prints the notes on the branch's head commit. If the head has no Revision yet, it prints the notes on the
// active commit.
func (p *printer) notes(s Status) {
	head := cmp.Or(s.Rejected, s.Held, s.RolledBack, s.Revision)
	if head == nil || len(head.Notes) == 0 {
		return
	}
	p.heading("Notes")
	for _, n := range head.Notes {
		p.line("  " + output.WrapIndented(n.Text(), output.WidthOf(p.w), "    "))
	}
}
