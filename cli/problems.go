package cli

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/object"
)

// problemGroup holds problems that are the same in one or more places. It is never empty.
type problemGroup []object.Problem

var listIndex = regexp.MustCompile(`\[\d+\]`)

// groupProblems groups problems with the same message about the same field, in the order of their first places.
func groupProblems(problems []object.Problem) []problemGroup {
	var all []problemGroup
	known := map[[2]string]int{}
	for _, p := range problems {
		key := [2]string{listIndex.ReplaceAllString(p.Field, "[]"), p.Message}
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

// line returns the group as one line, with the first place.
func (g problemGroup) line() string {
	if len(g) == 1 {
		return problemLine(g[0])
	}
	return fmt.Sprintf("%s, and %d more like it", problemLine(g[0]), len(g)-1)
}

var (
	undeclared  = regexp.MustCompile(`^(\w+ [^ ]+|namespace "[^"]+") is not declared`)
	unsupported = regexp.MustCompile(`^kind [A-Z]\w*`)
	otherValue  = regexp.MustCompile(`^this value is not carried out.* \(got (.*)\)$`)
)

// cause names what has to be added or changed: an object, a kind, or a field with its value.
func (g problemGroup) cause() string {
	if m := undeclared.FindStringSubmatch(g[0].Message); m != nil {
		return m[1]
	}
	if kind := unsupported.FindString(g[0].Message); kind != "" {
		return kind
	}
	field := listIndex.ReplaceAllString(g[0].Field, "[]")
	field = strings.TrimPrefix(strings.TrimPrefix(field, "spec.template."), "spec.")
	if m := otherValue.FindStringSubmatch(g[0].Message); m != nil {
		return field + " " + m[1]
	}
	message, _, _ := strings.Cut(g[0].Message, ": ")
	return cmp.Or(field, message)
}

// printProblems prints problems as a compiler does, one per line. Problems that are the same in several places are
// explained only once; on a terminal, those places are listed together. If total is more than the number of problems,
// the last line says how many are missing.
func printProblems(w io.Writer, problems []object.Problem, total int) {
	if width := widthOf(w); width > 0 {
		for _, line := range problemsFor(width, problems) {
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

// explainedOnce cuts the explanation, which follows a colon, from all but the first problem with the same message.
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

// problemsFor returns problems as lines for a terminal of the given width. Each place has a line of its own, so that
// terminals can turn it into a link to the file.
func problemsFor(width int, problems []object.Problem) (lines []string) {
	const indent = "  "
	for _, group := range groupProblems(problems) {
		if len(group) == 1 {
			lines = append(lines, fold(group.line(), width, indent))
			continue
		}
		head := problemLine(object.Problem{Field: group.field(), Message: group[0].Message})
		lines = append(lines, wrap(fmt.Sprintf("%d × %s", len(group), head), width)...)
		for _, p := range group {
			place := problemLine(object.Problem{
				Path:    p.Path,
				Line:    p.Line,
				Column:  p.Column,
				Message: p.Object,
			})
			lines = append(lines, indent+strings.TrimSuffix(place, ": "))
		}
	}
	return lines
}

// fewProblems is how many problems need no summary: they can be seen at a glance.
const fewProblems = 5

// summary counts problems by cause, the most frequent first. It is empty if there are only a few.
func summary(problems []object.Problem) [][]cell {
	if len(problems) <= fewProblems {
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
		rows = append(rows, plain(fmt.Sprintf("%4d", counts[cause]), oneLine(cause)))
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
