package review

import (
	"fmt"
	"strings"

	"github.com/mainstay-cluster/mainstay/object"
)

const (
	// maxValue is how many characters are shown of a name or a value: enough for an image with its digest.
	maxValue = 120
	// maxMessage is how many characters are shown of a message, which may name several nodes.
	maxMessage = 400
	// shownItems is how many items of a list can be seen without unfolding it. More would fill a phone's screen.
	shownItems = 10
)

// code formats text from a repository or a cluster as a code span. Between backticks, forges do not interpret markup,
// HTML, links or mentions.
func code(text string) string { return codeUpTo(maxValue, text) }

func codeUpTo(most int, text string) string {
	text = object.Printable(text)
	if runes := []rune(text); len(runes) > most {
		text = string(runes[:most-1]) + "…"
	}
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

// count returns a number with its noun.
func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// verb conjugates a verb for n subjects: 1 restarts, 2 restart.
func verb(n int, many string) string {
	if n == 1 {
		return many + "s"
	}
	return many
}

// page is a comment under construction. Its lines are in the order in which a reviewer needs them.
type page struct {
	folds bool // the forge can fold text
	lines []string
}

func (p *page) line(text string) { p.lines = append(p.lines, text) }

// list adds a titled list, unless it is empty. Items beyond shownItems are folded.
func (p *page) list(title string, items []string) {
	if len(items) == 0 {
		return
	}
	p.line("")
	p.line("**" + title + "**")
	p.line("")
	shown := min(len(items), shownItems)
	p.lines = append(p.lines, items[:shown]...)
	if rest := items[shown:]; len(rest) > 0 {
		p.fold(fmt.Sprintf("%d more", len(rest)), rest)
	}
}

const (
	foldBegin = "<details><summary>"
	foldEnd   = "</details>"
)

// fold adds a collapsed list. The title is not escaped, so it must not contain untrusted text.
func (p *page) fold(title string, items []string) {
	if len(items) == 0 {
		return
	}
	p.line("")
	if p.folds {
		p.line(foldBegin + title + "</summary>")
	} else {
		p.line("**" + title + "**")
	}
	p.line("")
	p.lines = append(p.lines, items...)
	if p.folds {
		p.line("")
		p.line(foldEnd)
	}
}

// fit returns the page followed by end. If that exceeds longest, it truncates the page and adds pointer at the cut.
func (p *page) fit(longest int, pointer, end string) string {
	end = "\n\n" + end + "\n"
	room := longest - len(end)
	if whole := strings.Join(p.lines, "\n"); len(whole) <= room {
		return whole + end
	}
	room -= len("\n\n" + foldEnd + "\n\n" + pointer)
	var text strings.Builder
	open := false
	for _, line := range p.lines {
		if text.Len()+len(line)+1 > room {
			break
		}
		text.WriteString(line + "\n")
		open = strings.HasPrefix(line, foldBegin) || open && line != foldEnd
	}
	if open {
		text.WriteString("\n" + foldEnd + "\n")
	}
	return text.String() + "\n" + pointer + end
}
