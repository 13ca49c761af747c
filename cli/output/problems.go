package output

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// problemGroup holds the occurrences of one problem at one or more locations. It is never empty.
type problemGroup []object.Problem

var listIndex = regexp.MustCompile(`\[\d+\]`)

// GroupProblems groups problems with the same message about the same field, in order of first occurrence.
func GroupProblems(problems []object.Problem) []problemGroup {
	return groupBy(problems, fieldAndMessage)
}

func fieldAndMessage(p object.Problem) string {
	return listIndex.ReplaceAllString(p.Field, "[]") + "\x00" + p.CommonMessage()
}

func groupBy(problems []object.Problem, keyOf func(object.Problem) string) (all []problemGroup) {
	known := map[string]int{}
	for _, p := range problems {
		key := keyOf(p)
		if _, ok := known[key]; !ok {
			known[key] = len(all)
			all = append(all, nil)
		}
		all[known[key]] = append(all[known[key]], p)
	}
	return all
}

// field returns the field that all problems of the group are about.
func (g problemGroup) field() string {
	if len(g) > 1 {
		return listIndex.ReplaceAllString(g[0].Field, "[]")
	}
	return g[0].Field
}

// Line returns the group as one line, with its first location.
func (g problemGroup) Line() string {
	if len(g) == 1 {
		return g[0].Text()
	}
	return fmt.Sprintf("%s, and %d more like it", g[0].Text(), len(g)-1)
}

// causeOf returns the root cause of a problem: an undeclared object, a kind, or a field with its value.
func causeOf(p object.Problem) string {
	field := listIndex.ReplaceAllString(p.Field, "[]")
	field = strings.TrimPrefix(strings.TrimPrefix(field, "spec.template."), "spec.")
	switch {
	case p.Subject == "":
	case p.Code == object.CodeUndeclaredReference:
		return p.Subject
	case p.Code == object.CodeUnsupportedKind:
		return "kind " + p.Subject
	case p.Code == object.CodeUnsupportedValue:
		return fmt.Sprintf("%s %q", field, p.Subject)
	}
	return cmp.Or(field, p.Cause())
}

// PrintProblems prints problems as a compiler does, one per line. A problem that occurs at several locations is
// explained only once; on a terminal, those locations are listed together. If total is more than the number of
// problems, the last line says how many are missing.
func PrintProblems(w io.Writer, problems []object.Problem, total int) {
	if width := WidthOf(w); width > 0 {
		for _, line := range terminalProblemLines(width, problems) {
			fmt.Fprintln(w, line)
		}
	} else {
		for _, p := range explainedOnce(problems) {
			fmt.Fprintln(w, p.Text())
		}
	}
	if total > len(problems) {
		fmt.Fprintln(w, MissingProblems(len(problems), total))
	}
}

// MissingProblems says where to find the problems that the server has not sent.
func MissingProblems(sent, total int) string {
	if sent == 0 {
		return HiddenProblems(total)
	}
	return fmt.Sprintf("… and %d more: `mainstay lint` in the repository shows all", total-sent)
}

// explainedOnce shortens repeated messages. Only the first occurrence keeps the explanation after the colon.
func explainedOnce(problems []object.Problem) []object.Problem {
	explained := map[string]bool{}
	shortened := slices.Clone(problems)
	for i := range shortened {
		if explained[shortened[i].Message] {
			shortened[i].Message = problems[i].Cause()
		}
		explained[problems[i].Message] = true
	}
	return shortened
}

// terminalProblemLines returns problems as lines for a terminal of the given width. Each location is on its own line,
// so that terminals can turn it into a link to the file.
func terminalProblemLines(width int, problems []object.Problem) (lines []string) {
	const indent = "  "
	for _, group := range GroupProblems(problems) {
		if len(group) == 1 {
			lines = append(lines, WrapIndented(group.Line(), width, indent))
			continue
		}
		head := object.Problem{Field: group.field(), Message: group[0].CommonMessage()}.Text()
		lines = append(lines, Wrap(fmt.Sprintf("%d × %s", len(group), head), width)...)
		for _, p := range group {
			location := object.Problem{
				Path:    p.Path,
				Line:    p.Line,
				Column:  p.Column,
				Message: p.Object,
			}.Text()
			lines = append(lines, indent+strings.TrimSuffix(location, ": "))
		}
	}
	return lines
}

// maxProblemsWithoutSummary is the largest number of problems that is printed without a summary.
const maxProblemsWithoutSummary = 5

// CountCauses counts problems by cause, the most frequent first. It returns nil if there are only a few problems.
func CountCauses(problems []object.Problem) [][]Cell {
	if len(problems) <= maxProblemsWithoutSummary {
		return nil
	}
	groups := groupBy(problems, causeOf)
	slices.SortStableFunc(groups, func(a, b problemGroup) int { return len(b) - len(a) })
	var rows [][]Cell
	for _, group := range groups {
		rows = append(rows, PlainCells(fmt.Sprintf("%4d", len(group)), OneLine(causeOf(group[0]))))
	}
	return rows
}

// PrintNotes prints notes as compilers do. Unlike problems, notes do not reject a commit.
func PrintNotes(w io.Writer, notes []object.Problem) {
	for _, n := range notes {
		n.Field = strings.TrimSuffix("note: "+n.Field, ": ")
		fmt.Fprintln(w, n.Text())
	}
}

// PrintCauses prints one line for each cause of problems, at its first location.
func PrintCauses(w io.Writer, problems []object.Problem) {
	keyOf := func(p object.Problem) string {
		if p.Subject != "" && p.Code != object.CodePodSecurity { // a standard has many rules
			return string(p.Code) + " " + p.Subject
		}
		return fieldAndMessage(p)
	}
	for _, group := range groupBy(problems, keyOf) {
		fmt.Fprintln(w, group.Line())
	}
}

// HiddenProblems returns the text that replaces a commit's problems when the server sends only a count.
func HiddenProblems(total int) string {
	return display.Plural(total, "problem") + " that you lack permission to see: run `mainstay lint` in the repository"
}
