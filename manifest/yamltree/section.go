package yamltree

import (
	"bytes"
	"sort"
	"strings"
)

// Section is the text of one YAML document in a file. Each document is parsed separately, so that a broken document
// does not hide the others.
type Section struct {
	Text        []byte
	LinesBefore int  // the number of lines in the file before this document
	isCompose   bool // see ParseCompose
	// breaks are the lines that end with one of lineBreaks, counted as the YAML parser does.
	breaks []int
}

// lineBreaks are characters that end a line in YAML 1.1, but not in any editor.
const lineBreaks = "\u0085\u2028\u2029"

// withBreaksIndexed returns a copy of d whose breaks field lists the lines that end in one of lineBreaks.
func (d Section) withBreaksIndexed() Section {
	if !bytes.ContainsAny(d.Text, lineBreaks) {
		return d
	}
	parsed := 1
	for _, r := range string(d.Text) {
		if strings.ContainsRune(lineBreaks, r) {
			d.breaks = append(d.breaks, parsed)
			parsed++
		} else if r == '\n' {
			parsed++
		}
	}
	return d
}

// line converts a line as the YAML parser counts it into a line of the document's text.
func (d Section) line(parsed int) int { return parsed - sort.SearchInts(d.breaks, parsed) }

var (
	startMarker = []byte("---")
	endMarker   = []byte("...")
	blanks      = []byte(" \t\r\n")
)

// Split splits a file into documents at the markers "---" and "...". No other line of YAML may begin with a marker, not
// even inside a quoted or block scalar. Comments and directives before the first marker belong to the first document.
func Split(text []byte) []Section {
	var documents []Section
	begin := 0 // the offset of the current document
	linesBefore := 0
	lines := 0
	next, nextLinesBefore := 0, 0 // the next document's start if this line is "---", including its directives
	empty := true                 // the current document has no content yet
	directives := false           // the lines before this one are directives
	for offset := 0; offset < len(text); lines++ {
		end := len(text)
		if i := bytes.IndexByte(text[offset:], '\n'); i >= 0 {
			end = offset + i + 1
		}
		line := text[offset:end]
		if !directives {
			next, nextLinesBefore = offset, lines
		}
		if hasMarker(line, startMarker) && !empty {
			documents = append(documents, Section{Text: text[begin:next], LinesBefore: linesBefore})
			begin = next
			linesBefore = nextLinesBefore
			empty = true
		}
		directives = line[0] == '%' || directives && isBlankLine(line) && !hasMarker(line, startMarker)
		empty = empty && isBlankLine(line)
		offset = end
		if hasMarker(line, endMarker) {
			if !empty {
				documents = append(documents, Section{Text: text[begin:offset], LinesBefore: linesBefore})
			}
			begin = offset
			linesBefore = lines + 1
			empty = true
			directives = false
		}
	}
	if !empty {
		documents = append(documents, Section{Text: text[begin:], LinesBefore: linesBefore})
	}
	return documents
}

// hasMarker reports whether a line begins with a document marker. On the same line, content may follow after a space.
func hasMarker(line, marker []byte) bool {
	rest, ok := bytes.CutPrefix(line, marker)
	return ok && (len(rest) == 0 || bytes.IndexByte(blanks, rest[0]) >= 0)
}

// isBlankLine reports whether a line has no content: only a marker, a comment, a directive or whitespace.
func isBlankLine(line []byte) bool {
	if hasMarker(line, startMarker) || hasMarker(line, endMarker) {
		line = line[len(startMarker):]
	} else if bytes.HasPrefix(line, []byte("%")) {
		return true
	}
	line = bytes.TrimLeft(line, " \t\r\n")
	return len(line) == 0 || line[0] == '#'
}
