package load

import (
	"bytes"
	"sort"
	"strings"
)

// document is a YAML document in a file. Each is parsed by itself, so that the others can be read if one is broken.
type document struct {
	text  []byte
	above int // lines of the file before it
	// breaks are the lines that end with one of lineBreaks, counted as the YAML parser does.
	breaks []int
}

// lineBreaks are characters that end a line in YAML 1.1, but not in any editor.
const lineBreaks = "\u0085\u2028\u2029"

// withBreaks returns d with breaks set.
func (d document) withBreaks() document {
	if !bytes.ContainsAny(d.text, lineBreaks) {
		return d
	}
	parsed := 1
	for _, r := range string(d.text) {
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
func (d document) line(parsed int) int { return parsed - sort.SearchInts(d.breaks, parsed) }

var (
	beginMark = []byte("---")
	endMark   = []byte("...")
	blanks    = []byte(" \t\r\n")
)

// split cuts a file into documents at its lines of three dashes or dots. Nothing else in YAML may begin with them, not
// even a line of a quoted text or of a block. Comments and directives before the first mark belong to the first
// document.
func split(text []byte) []document {
	var documents []document
	begin := 0 // the offset of the current document
	above := 0
	lines := 0
	next, nextAbove := 0, 0 // the next document's start if this line is "---", including its directives
	empty := true           // the current document has no content yet
	directives := false     // the lines before this one are directives
	for offset := 0; offset < len(text); lines++ {
		end := len(text)
		if i := bytes.IndexByte(text[offset:], '\n'); i >= 0 {
			end = offset + i + 1
		}
		line := text[offset:end]
		if !directives {
			next, nextAbove = offset, lines
		}
		if isMark(line, beginMark) && !empty {
			documents = append(documents, document{text: text[begin:next], above: above})
			begin = next
			above = nextAbove
			empty = true
		}
		directives = line[0] == '%' || directives && saysNothing(line) && !isMark(line, beginMark)
		empty = empty && saysNothing(line)
		offset = end
		if isMark(line, endMark) {
			if !empty {
				documents = append(documents, document{text: text[begin:offset], above: above})
			}
			begin = offset
			above = lines + 1
			empty = true
			directives = false
		}
	}
	if !empty {
		documents = append(documents, document{text: text[begin:], above: above})
	}
	return documents
}

// isMark reports whether a line begins with a mark. On the same line, content may follow after a space.
func isMark(line, mark []byte) bool {
	rest, ok := bytes.CutPrefix(line, mark)
	return ok && (len(rest) == 0 || bytes.IndexByte(blanks, rest[0]) >= 0)
}

// saysNothing reports whether a line has no content: only a mark, a comment, a directive or blanks.
func saysNothing(line []byte) bool {
	if isMark(line, beginMark) || isMark(line, endMark) {
		line = line[len(beginMark):]
	} else if bytes.HasPrefix(line, []byte("%")) {
		return true
	}
	line = bytes.TrimLeft(line, " \t\r\n")
	return len(line) == 0 || line[0] == '#'
}
