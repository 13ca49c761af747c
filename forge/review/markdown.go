package review

import (
	"fmt"
	"strings"

	"github.com/mainstay-cluster/mainstay/forge/rest"
	"github.com/mainstay-cluster/mainstay/internal/display"
)

const (
	// maxValueLen is the maximum displayed length of a name or a value, in characters: enough for an image with its
	// digest.
	maxValueLen = 120
	// maxMessageLen is the maximum displayed length of a message, which may name several nodes.
	maxMessageLen = 400
	// maxVisibleItems is how many items of a list can be seen without expanding it. More would fill a phone's screen.
	maxVisibleItems = 10
)

// codeSpan formats text from a repository or a cluster as a code span. Between backticks, forges do not interpret
// markup, HTML, links or mentions.
func codeSpan(text string) string { return truncatedCodeSpan(maxValueLen, text) }

// messageSpan is like codeSpan, for a longer text.
func messageSpan(text string) string { return truncatedCodeSpan(maxMessageLen, text) }

func truncatedCodeSpan(limit int, text string) string {
	text = rest.Truncate(display.Printable(text), limit)
	if strings.TrimSpace(text) == "" {
		return "(empty)"
	}
	fence := "`"
	for strings.Contains(text, fence) {
		fence += "`"
	}
	if strings.HasPrefix(text, "`") || strings.HasSuffix(text, "`") {
		text = " " + text + " "
	}
	return fence + text + fence
}

// codeBlock formats printable lines as an indented code block. Its fence is longer than any run of backticks in the
// lines.
func codeBlock(indent, language string, lines []string) string {
	text, fence := strings.Join(lines, "\n"+indent), "```"
	for strings.Contains(text, fence) {
		fence += "`"
	}
	return indent + fence + language + "\n" + indent + text + "\n" + indent + fence
}

// conjugate inflects a verb for n subjects: 1 restarts, 2 restart.
func conjugate(n int, verb string) string {
	if n == 1 {
		return verb + "s"
	}
	return verb
}

// bullets returns a list item for each element.
func bullets[T any](list []T, text func(T) string) (items []string) {
	for _, element := range list {
		items = append(items, "- "+text(element))
	}
	return items
}

// commentBuilder is a comment under construction. Its lines are in the order in which a reviewer needs them.
type commentBuilder struct {
	supportsDetails bool // the forge can collapse text
	// overflowBudget is how many more bytes the collapsed ends of lists may take. They must leave room for the changes.
	overflowBudget int
	lines          []string
}

func (b *commentBuilder) line(text string) { b.lines = append(b.lines, text) }

func (b *commentBuilder) heading(title string) { b.lines = append(b.lines, "", "**"+title+"**") }

// section adds a titled list, unless it is empty.
func (b *commentBuilder) section(title string, items []string) {
	if len(items) > 0 {
		b.heading(title)
		b.line("")
		b.lines = append(b.lines, items...)
	}
}

// list is like section, but collapses the items beyond maxVisibleItems, and only counts those beyond overflowBudget.
func (b *commentBuilder) list(title string, items []string) {
	shown := min(len(items), maxVisibleItems)
	b.section(title, items[:shown])
	var overflow []string
	for i, item := range items[shown:] {
		if b.overflowBudget <= 0 {
			overflow = append(overflow, fmt.Sprintf("- %d are not listed: run `mainstay plan`", len(items)-shown-i))
			break
		}
		overflow = append(overflow, item)
		b.overflowBudget -= len(item)
	}
	b.details(fmt.Sprintf("%d more", len(items)-shown), overflow)
}

const (
	detailsOpen  = "<details><summary>"
	detailsClose = "</details>"
)

// details adds a collapsed list. The title is not escaped, so it must not contain untrusted text.
func (b *commentBuilder) details(title string, items []string) {
	if len(items) == 0 || !b.supportsDetails {
		b.section(title, items)
		return
	}
	b.lines = append(b.lines, "", detailsOpen+title+"</summary>", "")
	b.lines = append(b.lines, items...)
	b.lines = append(b.lines, "", detailsClose)
}

// render returns the comment followed by footer. If the result would exceed maxBytes, render truncates the comment and
// adds notice at the cut.
func (b *commentBuilder) render(maxBytes int, notice, footer string) string {
	footer = "\n\n" + footer + "\n"
	space := maxBytes - len(footer)
	if whole := strings.Join(b.lines, "\n"); len(whole) <= space {
		return whole + footer
	}
	space -= len("\n\n" + detailsClose + "\n\n" + notice)
	var text strings.Builder
	open := false
	for _, line := range b.lines {
		if text.Len()+len(line)+1 > space {
			break
		}
		text.WriteString(line + "\n")
		open = strings.HasPrefix(line, detailsOpen) || open && line != detailsClose
	}
	if open {
		text.WriteString("\n" + detailsClose + "\n")
	}
	return text.String() + "\n" + notice + footer
}
