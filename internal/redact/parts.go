package redact

import (
	"slices"
	"strings"
)

const (
	// minPart is the length from which a part of a value is hidden. Shorter ones match too many other words.
	minPart = 6
	// maxSplit is the size up to which parts of a value are searched for. A large file has most words of any message.
	maxSplit = 4 << 10
)

// Parts is like Values, but also hides any part of a value: a value may be a command or a URL, of which a program
// prints only the password. It hides harmless words too, so it is only for the output of containers.
func Parts(text string, values ...string) string {
	starts := map[string][]int{} // of each substring with the length minPart
	for i := 0; i+minPart <= len(text); i++ {
		starts[text[i:i+minPart]] = append(starts[text[i:i+minPart]], i)
	}
	whole, parts := make(mask, len(text)), make(mask, len(text))
	for _, value := range values {
		for _, form := range formsOf(value) {
			whole.setMatches(text, form)
			if len(value) <= maxSplit {
				parts.setParts(starts, form)
			}
		}
	}
	for start, end := range parts.runs {
		word := strings.TrimSpace(text[start:end])
		if len(word) >= minPart {
			whole.set(start+strings.Index(text[start:end], word), len(word))
		}
	}
	return whole.apply(text)
}

// mask says which bytes of a text are hidden.
type mask []bool

func (m mask) set(start, length int) {
	for i := range length {
		m[start+i] = true
	}
}

func (m mask) setMatches(text, form string) {
	for offset := 0; form != ""; offset += len(form) {
		i := strings.Index(text[offset:], form)
		if i < 0 {
			return
		}
		offset += i
		m.set(offset, len(form))
	}
}

// setParts hides the substrings that form has too, and deletes them from starts.
func (m mask) setParts(starts map[string][]int, form string) {
	for i := 0; i+minPart <= len(form); i++ {
		part := form[i : i+minPart]
		for _, start := range starts[part] {
			m.set(start, minPart)
		}
		delete(starts, part)
	}
}

// runs yields the start and the end of each hidden range.
func (m mask) runs(yield func(start, end int) bool) {
	for start := 0; start < len(m); start++ {
		length := slices.Index(m[start:], false)
		if length < 0 {
			length = len(m) - start
		}
		if length > 0 && !yield(start, start+length) {
			return
		}
		start += length
	}
}

func (m mask) apply(text string) string {
	var out strings.Builder
	done := 0
	for start, end := range m.runs {
		out.WriteString(text[done:start] + Hidden)
		done = end
	}
	return strings.ToValidUTF8(out.String()+text[done:], "") // a part may end inside a character
}
