package cli

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// problemGroup holds the occurrences of one problem at one or more locations. It is never empty.
type problemGroup []object.Problem

var listIndex = regexp.MustCompile(`\[\d+\]`)

var templateSuffix = regexp.MustCompile(` \(in \S+/templates/\S+\)$`)

// withoutTemplate removes the name of a chart's template from a message, because one cause may occur in many templates.
func withoutTemplate(message string) string { return templateSuffix.ReplaceAllString(message, "") }

// groupProblems groups problems with the same message about the same field, in order of first occurrence.
func groupProblems(problems []object.Problem) []problemGroup {
	var all []problemGroup
	known := map[[2]string]int{}
	for _, p := range problems {
		key := [2]string{listIndex.ReplaceAllString(p.Field, "[]"), withoutTemplate(p.Message)}
		i, ok := known[key]
		if !ok {
			i = len(all)
			known[key] = i
			all = append(all, nil)
		}
		all[i] = append(all[i], p)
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

// line returns the group as one line, with its first location.
func (g problemGroup) line() string {
	if len(g) == 1 {
		return problemLine(g[0])
	}
	return fmt.Sprintf("%s, and %d more like it", problemLine(g[0]), len(g)-1)
}

// cause returns the root cause of the group's problems: an undeclared object, a kind, or a field with its value.
func (g problemGroup) cause() string {
	p := withLegacyCode(g[0])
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
	message, _, _ := strings.Cut(p.Message, ": ")
	return cmp.Or(field, message)
}

// These patterns match the messages of servers that send no codes. Those messages no longer change.
var (
	legacyUndeclared       = regexp.MustCompile(`^(\w+ [^ ]+|namespace "[^"]+") is not declared`)
	legacyUnsupportedKind  = regexp.MustCompile(`^kind ([A-Z]\w*)`)
	legacyUnsupportedValue = regexp.MustCompile(`^this value is not carried out.* \(got "?(.*?)"?\)$`)
)

// withLegacyCode fills in a missing code and subject by parsing the problem's message, where possible.
func withLegacyCode(p object.Problem) object.Problem {
	if p.Code != "" {
		return p
	}
	if m := legacyUndeclared.FindStringSubmatch(p.Message); m != nil {
		p.Code, p.Subject = object.CodeUndeclaredReference, m[1]
	} else if m := legacyUnsupportedKind.FindStringSubmatch(p.Message); m != nil {
		p.Code, p.Subject = object.CodeUnsupportedKind, m[1]
	} else if m := legacyUnsupportedValue.FindStringSubmatch(p.Message); m != nil {
		p.Code, p.Subject = object.CodeUnsupportedValue, m[1]
	}
	return p
}

// printProblems prints problems as a compiler does, one per line. A problem that occurs at several locations is
// explained only once; on a terminal, those locations are listed together. If total is more than the number of
// problems, the last line says how many are missing.
func printProblems(w io.Writer, problems []object.Problem, total int) {
	if width := widthOf(w); width > 0 {
		for _, line := range terminalProblemLines(width, problems) {
			fmt.Fprintln(w, line)
		}
	} else {
		for _, p := range explainedOnce(problems) {
			fmt.Fprintln(w, problemLine(p))
		}
	}
	if total > len(problems) {
		fmt.Fprintln(w, missingProblems(len(problems), total))
	}
}

// missingProblems says where to find the problems that the server has not sent.
func missingProblems(sent, total int) string {
	if sent == 0 {
		return hiddenProblems(total)
	}
	return fmt.Sprintf("… and %d more: `mainstay lint` in the repository shows all", total-sent)
}

// explainedOnce shortens repeated messages. Only the first occurrence keeps the explanation after the colon.
func explainedOnce(problems []object.Problem) []object.Problem {
	explained := map[string]bool{}
	shortened := slices.Clone(problems)
	for i := range shortened {
		if explained[shortened[i].Message] {
			shortened[i].Message, _, _ = strings.Cut(shortened[i].Message, ": ")
		}
		explained[problems[i].Message] = true
	}
	return shortened
}

// terminalProblemLines returns problems as lines for a terminal of the given width. Each location is on its own line,
// so that terminals can turn it into a link to the file.
func terminalProblemLines(width int, problems []object.Problem) (lines []string) {
	const indent = "  "
	for _, group := range groupProblems(problems) {
		if len(group) == 1 {
			lines = append(lines, wrapIndented(group.line(), width, indent))
			continue
		}
		head := problemLine(object.Problem{Field: group.field(), Message: withoutTemplate(group[0].Message)})
		lines = append(lines, wrap(fmt.Sprintf("%d × %s", len(group), head), width)...)
		for _, p := range group {
			location := problemLine(object.Problem{
				Path:    p.Path,
				Line:    p.Line,
				Column:  p.Column,
				Message: p.Object,
			})
			lines = append(lines, indent+strings.TrimSuffix(location, ": "))
		}
	}
	return lines
}

// maxProblemsWithoutSummary is the largest number of problems that is printed without a summary.
const maxProblemsWithoutSummary = 5

// summary counts problems by cause, the most frequent first. It returns nil if there are only a few problems.
func summary(problems []object.Problem) [][]cell {
	if len(problems) <= maxProblemsWithoutSummary {
		return nil
	}
	counts := map[string]int{}
	var order []string
	for _, group := range groupProblems(problems) {
		cause := group.cause()
		if counts[cause] == 0 {
			order = append(order, cause)
		}
		counts[cause] += len(group)
	}
	slices.SortStableFunc(order, func(a, b string) int { return cmp.Compare(counts[b], counts[a]) })
	var rows [][]cell
	for _, cause := range order {
		rows = append(rows, plainCells(fmt.Sprintf("%4d", counts[cause]), oneLine(cause)))
	}
	return rows
}

// printNotes prints notes as compilers do. Unlike problems, notes do not reject a commit.
func printNotes(w io.Writer, notes []object.Problem) {
	for _, n := range notes {
		n.Field = strings.TrimSuffix("note: "+n.Field, ": ")
		fmt.Fprintln(w, problemLine(n))
	}
}

// problemLine returns a problem as a compiler prints it: "file:line:column: field: message (object)".
func problemLine(p object.Problem) string { return p.Text() }
