package output

import (
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"
)

// Colour is an ANSI code, or "" for none.
type Colour string

// The colours use the terminal's own palette, so they suit its background.
const (
	Bold   Colour = "1"
	Faint  Colour = "2"
	Red    Colour = "31"
	Green  Colour = "32"
	Yellow Colour = "33"
	Cyan   Colour = "36"
)

// Paint colours text if w is a terminal and NO_COLOR is not set.
func (c Colour) Paint(w io.Writer, text string) string {
	if text == "" || c == "" || !isTerminal(w) || os.Getenv("NO_COLOR") != "" {
		return text
	}
	return "\x1b[" + string(c) + "m" + text + "\x1b[0m"
}

// isTerminal reports whether w is a terminal that supports ANSI escape sequences.
func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd())) && os.Getenv("TERM") != "dumb" && EnableANSI(f)
}

// WidthOf returns the number of columns of w, 0 if it is not a terminal.
func WidthOf(w io.Writer) int {
	if !isTerminal(w) {
		return 0
	}
	width, _, err := term.GetSize(int(w.(*os.File).Fd()))
	if err != nil {
		return 0
	}
	return width
}

// Truncate shortens text to width columns. A width of 0 means no limit.
func Truncate(text string, width int) string {
	if width <= 0 || utf8.RuneCountInString(text) <= width {
		return text
	}
	return string([]rune(text)[:max(width-1, 0)]) + "…"
}

// Wrap breaks text between words into lines of at most width columns. It never breaks a word: a long word may be a URL
// to copy.
func Wrap(text string, width int) []string {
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

// WrapIndented wraps text at width and puts indent before every line except the first. It does nothing if width is 0.
func WrapIndented(text string, width int, indent string) string {
	if width <= 0 {
		return text
	}
	return strings.Join(Wrap(text, width-len(indent)), "\n"+indent)
}

// Progress shows what a command is waiting for. On a terminal it updates the text in place; otherwise it prints a line
// for each change.
type Progress struct {
	W     io.Writer
	last  string // the text shown last
	older string // the line printed before that
	rows  int    // how many terminal rows the last text occupies
}

// Show displays text, unless it is unchanged. A log does not repeat two alternating texts either, such as those of an
// image pull and its back-off.
func (p *Progress) Show(text string) {
	last, width := p.last, WidthOf(p.W)
	if text == last || text == p.older {
		return
	}
	p.Clear()
	p.last = text
	if width == 0 {
		p.older = last
		fmt.Fprintln(p.W, text)
		return
	}
	lines := Wrap(text, width)
	for _, line := range lines {
		p.rows += 1 + max(utf8.RuneCountInString(line)-1, 0)/width // the terminal breaks words that are too long
	}
	fmt.Fprint(p.W, strings.Join(lines, "\n"))
}

// Clear removes the text from a terminal, to make room for the result.
func (p *Progress) Clear() {
	if p.rows > 0 {
		fmt.Fprint(p.W, strings.Repeat("\x1b[A", p.rows-1)+"\r\x1b[J")
	}
	p.last, p.older = "", ""
	p.rows = 0
}

// IsInteractive reports whether a command reads from a terminal and writes to one.
func IsInteractive(in io.Reader, out io.Writer) bool {
	stdin, isFile := in.(*os.File)
	return isFile && isTerminal(stdin) && isTerminal(out)
}
