package cli

import (
	"cmp"
	"fmt"
	"io"

	"github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/object"
)

// shownDeletions limits the deletions listed for a held commit, so that they fit on one screen.
const shownDeletions = 10

// printHeld prints what a held commit would delete, and the line that confirms it.
func printHeld(w io.Writer, c Commit) error {
	if c.Total > 0 && len(c.Problems) == 0 { // the line is hidden, too
		_, err := fmt.Fprintf(w, "  %s\n", hiddenDeletions(c.Total))
		return err
	}
	var rows [][]cell
	for _, p := range c.Problems[:min(shownDeletions, len(c.Problems))] {
		rows = append(rows, deletion(p))
	}
	if err := writeGrid(w, "  ", rows); err != nil {
		return err
	}
	if left := c.Total - len(rows); left > 0 {
		fmt.Fprintf(w, "  … and %d more: `mainstay describe revision %s`\n", left, c.Name)
	}
	return printConfirm(w, c.Confirm)
}

func deletion(p object.Problem) []cell {
	return []cell{{"- " + oneLine(p.Object), red}, {fmt.Sprintf("was at %s:%d", oneLine(p.Path), p.Line), faint}}
}

// printConfirm prints the line to copy into a commit message to confirm a held commit.
func printConfirm(w io.Writer, line string) error {
	const format = "\nIf that is meant, write this line into the message of the commit, or of a new one:\n\n%s\n"
	_, err := fmt.Fprintf(w, format, oneLine(line))
	return err
}

// held prints why the branch's head is held.
func (p *statusPrinter) held(c *Commit) {
	if c == nil {
		return
	}
	commit := short(c.Commit) + " " + oneLine(c.Subject)
	p.heading(fmt.Sprintf("Held: %s (%s, %s)", commit, authorName(c.Author), ago(c.Time.Time, p.now)))
	p.err = cmp.Or(p.err, printHeld(p.w, *c))
}

// describeDeletions lists the deletions that a held Revision records, and counts the rest.
func describeDeletions(s *sheet, r *object.Revision) {
	s.row("Deletions", "%d", problemCount(r))
	for _, p := range r.Status.Problems {
		fmt.Fprintf(s, "  %s\n", problemLine(p))
	}
	if left := problemCount(r) - len(r.Status.Problems); left > 0 && len(r.Status.Problems) == 0 {
		fmt.Fprintf(s, "  %s\n", hiddenDeletions(left))
	} else if left > 0 {
		fmt.Fprintf(s, "  … and %d more: `mainstay plan %s` in the repository shows all\n", left, r.Name)
	}
}

// messageOf returns a commit's message, "" if it cannot be read.
func messageOf(repo *git.Repository, hash plumbing.Hash) string {
	commit, err := repo.CommitObject(hash)
	if err != nil {
		return ""
	}
	return commit.Message
}
