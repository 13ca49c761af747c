package commits

import (
	"fmt"
	"io"
	"strings"

	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
	"github.com/mainstay-cluster/mainstay/plan/linediff"
)

// actionStyle is how an action is shown: a sign, a colour and, if the sign alone may be misunderstood, an explanation.
type actionStyle struct {
	sign   string
	Colour output.Colour
	note   string
}

func StyleOf(a plan.Action) actionStyle {
	switch a {
	case plan.Create:
		return actionStyle{"+", output.Green, ""}
	case plan.Delete:
		return actionStyle{"-", output.Red, ""}
	case plan.Replace:
		return actionStyle{"±", output.Yellow, " (deleted and recreated)"}
	}
	return actionStyle{"~", output.Yellow, ""}
}

func FieldRows(fields []fielddiff.Change) (rows [][]output.Cell) {
	for _, f := range fields {
		rows = append(rows, []output.Cell{output.Plain(output.OneLine(f.Path)), output.Plain(FieldText(f))})
	}
	return rows
}

// PrintChanges prints each object, followed by the rows for its changed fields. rowsOf is called with the object's
// index.
func PrintChanges(w io.Writer, changes []plan.ObjectChange, rowsOf func(i int) [][]output.Cell) error {
	var headings [][]output.Cell
	for _, c := range changes {
		style := StyleOf(c.Action)
		if c.RunsAgain() {
			style.note = " (runs again)"
		}
		if remark := c.Remark(); remark != "" {
			style.note = " (" + output.OneLine(remark) + ")"
		}
		headings = append(headings, []output.Cell{
			style.Colour.Cell(style.sign + " " + output.OneLine(c.Title()) + style.note),
			output.Faint.Cell(changeLocation(c)),
		})
	}
	aligned := output.GridLines(w, "", headings, output.WrapCell)
	for i := range changes {
		fmt.Fprintln(w, aligned[i])
		if err := printFields(w, &changes[i], rowsOf(i)); err != nil {
			return err
		}
	}
	if len(changes) > 0 {
		fmt.Fprintln(w)
	}
	return nil
}

// printFields prints one row for each field of c. If a field has a line diff, the diff is printed below the row in
// place of the last cell.
func printFields(w io.Writer, c *plan.ObjectChange, rows [][]output.Cell) error {
	diffs := make([][]string, len(rows))
	for i, row := range rows {
		diffs[i] = c.DiffOf(c.Fields[i])
		if diffs[i] != nil {
			row[len(row)-1].Text = "changes:"
		}
	}
	colours := map[byte]output.Colour{'-': output.Red, '+': output.Green, '@': output.Faint}
	var lines []string
	for i, row := range output.GridLines(w, "    ", rows, output.WrapCell) {
		lines = append(lines, row)
		for _, line := range diffs[i] {
			lines = append(lines, "      "+colours[line[0]].Paint(w, line))
		}
	}
	if note := c.EncryptionNote(); note != "" {
		lines = append(lines, "    "+output.Yellow.Paint(w, "?")+" "+note)
	}
	return output.WriteLines(w, lines)
}

func changeLocation(c plan.ObjectChange) string {
	switch {
	case c.Path == "":
		return ""
	case c.Action == plan.Delete:
		return "was at " + output.Location(c.Path, c.Line)
	}
	return output.Location(c.Path, c.Line)
}

// encryptedText is shown in place of a value that is encrypted in Git.
const encryptedText = "(encrypted)"

func FieldText(f fielddiff.Change) string {
	before, after := linediff.Excerpts(display.Printable(f.Old), display.Printable(f.New))
	if f.Encrypted {
		before, after = encryptedText, encryptedText
	}
	switch {
	case f.New == plan.Present:
		return "added"
	case f.Old == plan.Present:
		return "removed"
	case f.Old == "":
		return "set to " + after
	case f.New == "":
		return "removed (was " + before + ")"
	case f.Old == fielddiff.Redacted && f.New == fielddiff.Redacted:
		return "changes " + after
	}
	return before + " → " + after
}

// PrintConfirm prints the line to copy into a commit message to confirm a held commit.
func PrintConfirm(w io.Writer, line string) error {
	const format = "\nTo confirm, add this line to the message of the commit, or of a new commit:\n\n%s\n"
	lines := strings.Split(line, "\n")
	for i := range lines {
		lines[i] = output.OneLine(lines[i])
	}
	_, err := fmt.Fprintf(w, format, strings.Join(lines, "\n"))
	return err
}
