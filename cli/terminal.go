package cli

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Colour is an ANSI code, or "" for none.
type Colour string

// The colours use the terminal's own palette, so they suit its background.
const (
	bold   Colour = "1"
	faint  Colour = "2"
	red    Colour = "31"
	green  Colour = "32"
	yellow Colour = "33"
	cyan   Colour = "36"
)

// paint colours text if w is a terminal and NO_COLOR is not set.
func (c Colour) paint(w io.Writer, text string) string {
	if text == "" || c == "" || !isTerminal(w) || os.Getenv("NO_COLOR") != "" {
		return text
	}
	return "\x1b[" + string(c) + "m" + text + "\x1b[0m"
}

// isTerminal reports whether w is a terminal that supports ANSI escape sequences.
func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd())) && os.Getenv("TERM") != "dumb" && enableANSI(f)
}

// widthOf returns the number of columns of w, 0 if it is not a terminal.
func widthOf(w io.Writer) int {
	if !isTerminal(w) {
		return 0
	}
	width, _, err := term.GetSize(int(w.(*os.File).Fd()))
	if err != nil {
		return 0
	}
	return width
}

// truncate shortens text to width columns. A width of 0 means no limit.
func truncate(text string, width int) string {
	if width <= 0 || utf8.RuneCountInString(text) <= width {
		return text
	}
	return string([]rune(text)[:max(width-1, 0)]) + "…"
}

// wrap breaks text between words into lines of at most width columns. It never breaks a word: a long word may be a URL
// to copy.
func wrap(text string, width int) []string {
	var lines []string
	line := ""
	for word := range strings.SplitSeq(text, " ") {
		if line != "" && utf8.RuneCountInString(line+" "+word) > width {
			lines, line = append(lines, line), word
			continue
		}
		line = strings.TrimPrefix(line+" "+word, " ")
	}
	return append(lines, line)
}

// wrapIndented wraps text at width and puts indent before every line except the first. It does nothing if width is 0.
func wrapIndented(text string, width int, indent string) string {
	if width <= 0 {
		return text
	}
	return strings.Join(wrap(text, width-len(indent)), "\n"+indent)
}

// oneLine returns untrusted text, such as from a repository or a container, as one line without control characters, so
// that it is safe to print to a terminal.
func oneLine(text string) string { return object.OneLine(text) }

// quoted puts a commit's subject in quotation marks. It does not escape inner quotation marks, which are common: Git
// itself writes Revert "…".
func quoted(subject string) string { return `"` + oneLine(subject) + `"` }

// progress shows what a command is waiting for. On a terminal it updates the text in place; otherwise it prints a line
// for each change.
type progress struct {
	w    io.Writer
	last string // the text shown last, with pullBackOffPattern removed
	rows int    // how many terminal rows that text occupies
}

// pullBackOffPattern matches the prefix that an image pull error has during its backoff. The prefix is ignored.
// Otherwise the progress line would change with every retry, although the error is the same.
var pullBackOffPattern = regexp.MustCompile(`ImagePullBackOff: Back-off pulling image "[^"]*": (ErrImagePull: )`)

// show displays text, unless it is unchanged since the last call.
func (p *progress) show(text string) {
	normalized := pullBackOffPattern.ReplaceAllString(text, "$1")
	if normalized == p.last {
		return
	}
	p.clear()
	p.last = normalized
	width := widthOf(p.w)
	if width == 0 {
		fmt.Fprintln(p.w, text)
		return
	}
	lines := wrap(text, width)
	for _, line := range lines {
		p.rows += 1 + max(utf8.RuneCountInString(line)-1, 0)/width // the terminal breaks words that are too long
	}
	fmt.Fprint(p.w, strings.Join(lines, "\n"))
}

// clear removes the text from a terminal, to make room for the result.
func (p *progress) clear() {
	if p.rows > 0 {
		fmt.Fprint(p.w, strings.Repeat("\x1b[A", p.rows-1)+"\r\x1b[J")
	}
	p.last = ""
	p.rows = 0
}
