package cli

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// shownDeletions limits the deletions listed for a held commit, so that they fit on one screen.
const shownDeletions = 10

// printHeld prints the objects that a held commit would delete, and the trailer that confirms the commit.
func printHeld(w io.Writer, c Commit) error {
	if c.ProblemCount > 0 && len(c.Problems) == 0 { // the confirmation line is hidden too
		_, err := fmt.Fprintf(w, "  %s\n", hiddenDeletions(c.ProblemCount))
		return err
	}
	var rows [][]cell
	for _, p := range c.Problems[:min(shownDeletions, len(c.Problems))] {
		rows = append(rows, deletionRow(p))
	}
	if err := writeGrid(w, "  ", rows); err != nil {
		return err
	}
	if remaining := c.ProblemCount - len(rows); remaining > 0 {
		fmt.Fprintf(w, "  … and %d more: `mainstay describe revision %s`\n", remaining, c.Name)
	}
	return printConfirm(w, c.Confirm)
}

func deletionRow(p object.Problem) []cell {
	return []cell{{"- " + oneLine(p.Object), red}, {fmt.Sprintf("was at %s:%d", oneLine(p.Path), p.Line), faint}}
}

// printConfirm prints the line to copy into a commit message to confirm a held commit.
func printConfirm(w io.Writer, line string) error {
	const format = "\nTo confirm, add this line to the message of the commit, or of a new commit:\n\n%s\n"
	lines := strings.Split(line, "\n")
	for i := range lines {
		lines[i] = oneLine(lines[i])
	}
	_, err := fmt.Fprintf(w, format, strings.Join(lines, "\n"))
	return err
}

// heldCommit prints why the branch's head is held.
func (p *statusPrinter) heldCommit(c *Commit) {
	if c == nil {
		return
	}
	p.commitHeading("Held", c)
	p.err = cmp.Or(p.err, printHeld(p.w, *c))
}

// describeDeletions lists the deletions that a held Revision records, and counts the rest.
func describeDeletions(s *describeWriter, r *object.Revision) {
	s.row("Deletions", "%d", problemCount(r))
	for _, p := range r.Status.Problems {
		fmt.Fprintf(s, "  %s\n", p.Text())
	}
	if remaining := problemCount(r) - len(r.Status.Problems); remaining > 0 && len(r.Status.Problems) == 0 {
		fmt.Fprintf(s, "  %s\n", hiddenDeletions(remaining))
	} else if remaining > 0 {
		fmt.Fprintf(s, "  … and %d more: `mainstay plan %s` in the repository shows all\n", remaining, r.Name)
	}
}
