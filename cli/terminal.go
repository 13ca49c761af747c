package cli

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/mainstay-cluster/mainstay/object"
)

// The colours, as ANSI codes. These use the terminal's own palette, so they suit its background.
const (
	bold   = "1"
	faint  = "2"
	red    = "31"
	green  = "32"
	yellow = "33"
	cyan   = "36"
)

// paint colours text if w is a terminal and NO_COLOR is not set.
func paint(w io.Writer, colour, text string) string {
	if text == "" || colour == "" || !isTerminal(w) || os.Getenv("NO_COLOR") != "" {
		return text
	}
	return "\x1b[" + colour + "m" + text + "\x1b[0m"
}

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd())) && os.Getenv("TERM") != "dumb"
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

// fit cuts text to width columns. It does not cut if width is 0.
func fit(text string, width int) string {
	if width <= 0 || utf8.RuneCountInString(text) <= width {
		return text
	}
	return string([]rune(text)[:max(width-1, 0)]) + "…"
}

// wrap breaks text between words into lines of at most width columns. It never breaks a word: a long one may be an
// address to copy.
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

// fold wraps text at width and puts indent before every line except the first. It does nothing if width is 0.
func fold(text string, width int, indent string) string {
	if width <= 0 {
		return text
	}
	return strings.Join(wrap(text, width-len(indent)), "\n"+indent)
}

// oneLine returns text from outside, such as a repository or a container, as one line without control characters, so
// that it is safe to print to a terminal.
func oneLine(text string) string { return object.OneLine(text) }

// quoted puts a commit's subject in quotation marks. It does not escape those inside, which are common: Git itself
// writes Revert "…".
func quoted(subject string) string { return `"` + oneLine(subject) + `"` }

// progress shows what a command waits for: on a terminal as one text that changes, elsewhere as a line per change.
type progress struct {
	w    io.Writer
	last string // the text shown last, without backOff's additions
	rows int    // how many rows of the terminal it takes
}

// backOff matches the text that a failed image pull adds to its error while it waits to retry. That text is ignored, or
// the progress line would change with every attempt although the error is the same.
var backOff = regexp.MustCompile(`ImagePullBackOff: Back-off pulling image "[^"]*": (ErrImagePull: )`)

// say shows text, unless it is what was shown last.
func (p *progress) say(text string) {
	essence := backOff.ReplaceAllString(text, "$1")
	if essence == p.last {
		return
	}
	p.clear()
	p.last = essence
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

// clear removes the text from a terminal, to make room for the answer.
func (p *progress) clear() {
	if p.rows > 0 {
		fmt.Fprint(p.w, strings.Repeat("\x1b[A", p.rows-1)+"\r\x1b[J")
	}
	p.last = ""
	p.rows = 0
}
