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

// ShortCommit abbreviates a commit's hash, as Git does.
func ShortCommit(commit string) string { return commit[:min(len(commit), 7)] }

// Plural returns a number with its noun: "1 Pod" or "2 Pods".
func Plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// FirstFew joins the first three names with commas, and counts the rest: "a, b, c and 2 more".
func FirstFew(names []string) string { return FirstNames(names, 3) }

// FirstNames is FirstFew for another number of names.
func FirstNames(names []string, limit int) string {
	if len(names) <= limit {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:limit], ", "), len(names)-limit)
}

// ListSome joins up to limit items. The count of the others is one more item: "a; b; and 2 more".
func ListSome(items []string, limit int, separator string) string {
	if len(items) <= limit {
		return strings.Join(items, separator)
	}
	return fmt.Sprintf("%s%sand %d more", strings.Join(items[:limit], separator), separator, len(items)-limit)
}
