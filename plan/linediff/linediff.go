// Package linediff shows how two long values differ. Start at Lines.
package linediff

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mainstay-cluster/mainstay/internal/display"
)

// The limits of a line diff.
const (
	maxLine      = 120 // characters: enough for an image with its digest
	excerptWidth = 100 // characters that are shown of a longer line
	excerptLead  = 30  // characters of an excerpt before the first difference
	contextLines = 2   // unchanged lines on each side of a change
	maxRun       = 15  // consecutive removed or added lines that are shown
	maxDiffLines = 60
)

// Lines returns the printable lines of a diff, or nil if both values are short.
func Lines(before, after string) []string {
	if !isLong(before) && !isLong(after) {
		return nil
	}
	a, b := linesOf(before), linesOf(after)
	if slices.Equal(a, b) { // they differ in structure, such as one two-line argument versus two arguments
		a, b = []string{before}, []string{after}
	}
	lines := hunks(diffLines(a, b))
	if len(a) == 1 && len(b) == 1 && len(lines) > 0 {
		return lines[1:] // a single line needs no number
	}
	return lines
}

func isLong(value string) bool {
	return utf8.RuneCountInString(value) > maxLine || strings.Contains(value, `\n`)
}

// linesOf returns the lines of a JSON value. A string, or each string in a list, is split at its newlines. Any other
// value is formatted as indented JSON.
func linesOf(value string) []string {
	var text string
	var list []string
	var indented bytes.Buffer
	switch {
	case json.Unmarshal([]byte(value), &text) == nil:
	case json.Unmarshal([]byte(value), &list) == nil:
		text = strings.Join(list, "\n")
	case json.Indent(&indented, []byte(value), "", "  ") == nil:
		text = indented.String()
	default:
		text = value
	}
	return strings.Split(text, "\n")
}

// hunks returns the changes of a diff with the lines around them.
func hunks(edits []edit) (lines []string) {
	if n := len(edits); n > 0 && edits[n-1] == (edit{signKept, ""}) {
		edits = edits[:n-1] // both texts end with a newline
	}
	number, skipped := 1, true // number is the next line number in the new text
	for i := 0; i < len(edits); {
		window := edits[max(0, i-contextLines):min(len(edits), i+contextLines+1)]
		if !slices.ContainsFunc(window, func(e edit) bool { return e.sign != signKept }) {
			i, number = i+1, number+1
			skipped = true
			continue
		}
		if len(lines) >= maxDiffLines && (skipped || edits[i].sign != signKept) {
			return append(lines, "… more changes are not shown")
		}
		if skipped {
			lines, skipped = append(lines, fmt.Sprintf("@@ line %d", number)), false
		}
		if edits[i].sign == signKept {
			text, _ := Excerpts(edits[i].text, "")
			lines = append(lines, "  "+visibleWhitespace(strings.TrimRight(text, " \r")))
			i, number = i+1, number+1
			continue
		}
		before := leadingRun(edits[i:], signRemoved)
		after := leadingRun(edits[i+len(before):], signAdded)
		lines = append(lines, changedLines(before, after)...)
		i, number = i+len(before)+len(after), number+len(after)
	}
	return lines
}

// leadingRun returns the texts of the leading edits that have the sign.
func leadingRun(edits []edit, sign byte) (texts []string) {
	for i := 0; i < len(edits) && edits[i].sign == sign; i++ {
		texts = append(texts, edits[i].text)
	}
	return texts
}

// changedLines returns the lines of one change. A long line is shortened to the part that differs from its counterpart.
func changedLines(before, after []string) (lines []string) {
	show := func(sign string, side, other []string) {
		for i, text := range side[:min(len(side), maxRun)] {
			counterpart := ""
			if i < len(other) {
				counterpart = other[i]
			}
			text, _ = Excerpts(text, counterpart)
			lines = append(lines, sign+visibleWhitespace(text))
		}
		if len(side) > maxRun {
			lines = append(lines, fmt.Sprintf("… and %d more", len(side)-maxRun))
		}
	}
	show("- ", before, after)
	show("+ ", after, before)
	return lines
}

// visibleWhitespace returns a line in printable characters, with symbols for the white space that could hide a change.
func visibleWhitespace(line string) string {
	text := strings.TrimRight(line, " ")
	text += strings.Repeat("␣", len(line)-len(text))
	return display.Printable(strings.ReplaceAll(strings.ReplaceAll(text, "\t", "⇥"), "\r", "␍"))
}

// Excerpts returns two versions of a line unchanged if they are short, and otherwise excerpts around their first
// difference.
func Excerpts(before, after string) (string, string) {
	a, b := []rune(before), []rune(after)
	if max(len(a), len(b)) <= maxLine {
		return before, after
	}
	head, tail := 0, 0
	for head < min(len(a), len(b)) && a[head] == b[head] {
		head++
	}
	for head+tail < min(len(a), len(b)) && a[len(a)-1-tail] == b[len(b)-1-tail] {
		tail++
	}
	from := max(0, head-excerptLead)
	part := func(line []rune) string {
		to := min(len(line), from+excerptWidth)
		text := string(line[from:to])
		if from > 0 {
			text = "…" + text
		}
		if to < len(line) {
			text += "…"
		}
		if to < len(line)-tail && before != "" && after != "" {
			text += " (more differences)"
		}
		return text
	}
	return part(a), part(b)
}
