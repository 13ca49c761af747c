package load

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mainstay-cluster/mainstay/object"
)

// Web pages, chats and word processors replace characters in text that is copied from them, such as quotes and spaces.
// The new ones look the same, but YAML takes them for text. The functions in this file find them on lines that have a
// problem. Elsewhere they are left alone, since a text for people may well contain them.

// lookalike describes characters that look like others, and what to type instead: "" if they should be removed.
type lookalike struct{ characters, name, want string }

var lookalikes = []lookalike{
	{"\u00a0\u202f", "a no-break space", "a space"},
	{"\u1680\u2000\u2001\u2002\u2003\u2004\u2005\u2006", "a space that YAML reads as text", "a space"},
	{"\u2007\u2008\u2009\u200a\u205f\u3000", "a space that YAML reads as text", "a space"},
	{"\u200b\u200c\u200d\u2060", "an invisible character", ""},
	{"\u00ad", "a soft hyphen", ""},
	{"\ufeff", "a byte-order mark", ""},
	{"\u0085\u2028\u2029", "an invisible line separator", "a line break"},
	{"“”„‟″«»", "a typographic quotation mark", `"`},
	{"‘’‚‛′‹›", "a typographic quotation mark", `'`},
	{"‐‑–—−", "a dash that YAML reads as text", "-"},
}

// fullWidth is the distance from ASCII characters to the full-width ones that Chinese and Japanese keyboards may type
// in their place.
const fullWidth = '！' - '!'

// lookalikeOf returns the lookalike entry for r, or false if r is an ordinary character.
func lookalikeOf(r rune) (lookalike, bool) {
	if r < utf8.RuneSelf {
		return lookalike{}, false
	}
	if ascii := r - fullWidth; ascii > ' ' && ascii <= '~' {
		return lookalike{name: "a full-width character", want: string(ascii)}, true
	}
	for _, l := range lookalikes {
		if strings.ContainsRune(l.characters, r) {
			return l, true
		}
	}
	return lookalike{}, false
}

func (l lookalike) advice(r rune) string {
	todo := "remove it"
	if l.want != "" {
		todo = "type " + l.want + " instead"
	}
	return fmt.Sprintf("holds %s (U+%04X): %s", l.name, r, todo)
}

// entity matches HTML entities.
var entity = regexp.MustCompile(`&(quot|apos|amp|lt|gt|nbsp|#[0-9]{1,6}|#x[0-9a-fA-F]{1,5});`)

// oddity finds the first lookalike in a line that is not in quotes, or else an HTML entity. advice is "" if there is
// none.
func oddity(line []byte) (column int, advice string) {
	var quote rune
	for _, r := range string(line) {
		column++
		switch {
		case quote == 0 && (r == '"' || r == '\''):
			quote = r
		case quote == r:
			quote = 0
		}
		if l, ok := lookalikeOf(r); ok && quote == 0 {
			return column, l.advice(r)
		}
	}
	if at := entity.FindIndex(line); at != nil {
		return 1 + utf8.RuneCount(line[:at[0]]), "holds an HTML entity: write the character that it stands for"
	}
	return 0, ""
}

// explain adds a hint to problems on lines with a lookalike or an HTML entity.
func explain(text []byte, problems []object.Problem) {
	if len(problems) == 0 {
		return
	}
	concerned := make(map[int][]*object.Problem, len(problems))
	for i := range problems {
		concerned[problems[i].Line] = append(concerned[problems[i].Line], &problems[i])
	}
	number := 0
	for line := range bytes.Lines(text) {
		number++
		if len(concerned[number]) == 0 {
			continue
		}
		column, advice := oddity(line)
		saysSo := func(p *object.Problem) bool { return strings.Contains(p.Message, "holds ") }
		if advice == "" || slices.ContainsFunc(concerned[number], saysSo) {
			continue
		}
		for _, p := range concerned[number] {
			p.Message += fmt.Sprintf("; column %d %s", column, advice)
		}
	}
}

// cleanKey reports the first lookalike in a key and returns the key with all lookalikes removed. No valid key contains
// one.
func (p *problems) cleanKey(name string, at position) string {
	first := strings.IndexFunc(name, func(r rune) bool { _, odd := lookalikeOf(r); return odd })
	if first < 0 {
		return name
	}
	r, _ := utf8.DecodeRuneInString(name[first:])
	l, _ := lookalikeOf(r)
	at.col += utf8.RuneCountInString(name[:first])
	p.at(at, "%s", l.advice(r))
	return strings.TrimSpace(strings.Map(func(r rune) rune {
		if _, odd := lookalikeOf(r); odd {
			return -1
		}
		return r
	}, name))
}

// fenced reports whether a line is the beginning or the end of a Markdown code block.
func fenced(line []byte) bool {
	line = bytes.TrimLeft(line, " ")
	return bytes.HasPrefix(line, []byte("```")) || bytes.HasPrefix(line, []byte("~~~"))
}

// pasted looks for copy-and-paste damage that may explain a YAML error on a line: a Markdown fence, a lookalike or an
// entity on or next to the line, or a lookalike in the indentation of an earlier line. It returns "" if it finds none.
func pasted(text []byte, line int) (position, string) {
	if fence, ok := findLine(text, fenced); ok {
		return startOfLine(text, fence), "is a Markdown fence: keep only what is between the fences"
	}
	for _, near := range []int{line, line - 1, line + 1} {
		if column, advice := oddity(lineOf(text, max(near, 1))); advice != "" {
			return position{line: max(near, 1), col: column}, advice
		}
	}
	number := 0
	for above := range bytes.Lines(text) {
		if number++; number > line {
			break
		}
		r, _ := utf8.DecodeRune(bytes.TrimLeft(above, " -"))
		if l, ok := lookalikeOf(r); ok {
			return position{line: number, col: 1 + utf8.RuneCount(above[:bytes.IndexRune(above, r)])}, l.advice(r)
		}
	}
	return position{}, ""
}
