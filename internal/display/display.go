// Package display prepares text from outside, such as a repository, for messages and tables. Start at Shorten.
package display

import (
	"fmt"
	"strings"
	"unicode"
)

// maxShown bounds how much text from a repository a message or a table repeats, in characters.
const maxShown = 64

// Printable replaces all characters that could move a terminal's cursor or hide text.
func Printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return '·'
	}, text)
}

// OneLine returns text from outside, such as a repository or a container, as one printable line.
func OneLine(text string) string { return Printable(strings.Join(strings.Fields(text), " ")) }

// Shorten makes text from a repository printable and cuts it to maxShown characters.
func Shorten(text string) string {
	text = Printable(text)
	if runes := []rune(text); len(runes) > maxShown {
		return string(runes[:maxShown-1]) + "…"
	}
	return text
}

// FirstFew joins the first names with commas, and counts the rest.
func FirstFew(names []string) string {
	const shown = 3
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}
