package yamltree

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Web pages, chats and word processors replace characters in text that is copied from them, such as quotes and spaces.
// These lookalikes resemble the original characters, but YAML reads them as text. The functions in this file look for
// lookalikes on lines that have a problem. Other lines are not checked, since prose may well contain such characters.

// lookalike describes characters that look like others, and what to type instead: "" if they should be removed.
type lookalike struct{ characters, name, replacement string }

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

// fullWidth is the offset from ASCII characters to the full-width forms that Chinese and Japanese keyboards may type
// in their place.
const fullWidth = '！' - '!'

// lookalikeOf returns the lookalike entry for r, or false if r is an ordinary character.
func lookalikeOf(r rune) (lookalike, bool) {
	if r < utf8.RuneSelf {
		return lookalike{}, false
	}
	if ascii := r - fullWidth; ascii > ' ' && ascii <= '~' {
		return lookalike{name: "a full-width character", replacement: string(ascii)}, true
	}
	for _, l := range lookalikes {
		if strings.ContainsRune(l.characters, r) {
			return l, true
		}
	}
	return lookalike{}, false
}

func (l lookalike) advice(r rune) string {
	remedy := "remove it"
	if l.replacement != "" {
		remedy = "type " + l.replacement + " instead"
	}
	return fmt.Sprintf("contains %s (U+%04X): %s", l.name, r, remedy)
}

// htmlEntity matches HTML entities.
var htmlEntity = regexp.MustCompile(`&(quot|apos|amp|lt|gt|nbsp|#[0-9]{1,6}|#x[0-9a-fA-F]{1,5});`)

// firstLookalike finds the first unquoted lookalike in a line, or else an HTML entity. advice is "" if the line has
// neither.
func firstLookalike(line []byte) (column int, advice string) {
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
	if match := htmlEntity.FindIndex(line); match != nil {
		return 1 + utf8.RuneCount(line[:match[0]]), "contains an HTML entity: write the character that it stands for"
	}
	return 0, ""
}

// AddPasteHints adds a hint to problems on lines with a lookalike or an HTML entity.
func AddPasteHints(text []byte, problems []object.Problem) {
	if len(problems) == 0 {
		return
	}
	byLine := make(map[int][]*object.Problem, len(problems))
	for i := range problems {
		byLine[problems[i].Line] = append(byLine[problems[i].Line], &problems[i])
	}
	number := 0
	for line := range bytes.Lines(text) {
		number++
		if len(byLine[number]) == 0 {
			continue
		}
		column, advice := firstLookalike(line)
		reportsIt := func(p *object.Problem) bool { return p.Code == object.CodeInvalidCharacter }
		if advice == "" || slices.ContainsFunc(byLine[number], reportsIt) {
			continue
		}
		for _, p := range byLine[number] {
			p.Message += fmt.Sprintf("; column %d %s", column, advice)
		}
	}
}

// cleanKey reports the first lookalike in a key and returns the key with all lookalikes removed. No valid key contains
// a lookalike.
func (p *Problems) cleanKey(name string, pos Position) string {
	first := strings.IndexFunc(name, func(r rune) bool { _, found := lookalikeOf(r); return found })
	if first < 0 {
		return name
	}
	r, _ := utf8.DecodeRuneInString(name[first:])
	l, _ := lookalikeOf(r)
	pos.Column += utf8.RuneCountInString(name[:first])
	p.Addf(object.CodeInvalidCharacter, pos, "%s", l.advice(r))
	return strings.TrimSpace(strings.Map(func(r rune) rune {
		if _, found := lookalikeOf(r); found {
			return -1
		}
		return r
	}, name))
}

// isMarkdownFence reports whether a line is the beginning or the end of a Markdown code block.
func isMarkdownFence(line []byte) bool {
	line = bytes.TrimLeft(line, " ")
	return bytes.HasPrefix(line, []byte("```")) || bytes.HasPrefix(line, []byte("~~~"))
}

// findPasteDamage looks for copy-and-paste damage that may explain a YAML error on a line: a lookalike or an
// entity on or next to the line, or a lookalike in the indentation of an earlier line. It returns "" if it finds none.
func findPasteDamage(text []byte, line int) (Position, string) {
	for _, near := range []int{line, line - 1, line + 1} {
		if column, advice := firstLookalike(LineOf(text, max(near, 1))); advice != "" {
			return Position{Line: max(near, 1), Column: column}, advice
		}
	}
	number := 0
	for row := range bytes.Lines(text) {
		number++
		if number > line {
			break
		}
		r, _ := utf8.DecodeRune(bytes.TrimLeft(row, " -"))
		if l, ok := lookalikeOf(r); ok {
			return Position{Line: number, Column: 1 + utf8.RuneCount(row[:bytes.IndexRune(row, r)])}, l.advice(r)
		}
	}
	return Position{}, ""
}
