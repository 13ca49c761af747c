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
	var small []string
	hidden := make(mask, len(text))
	for _, value := range values {
		if len(value) <= maxSplit {
			small = append(small, value)
			continue
		}
		for _, form := range formsOf(value) {
			hidden.setMatches(text, form)
		}
	}
	NewFilter(small...).mark(hidden, text)
	return hidden.apply(text)
}

// Filter hides any part of some values in many texts. The cost of a text does not depend on the values.
type Filter struct {
	parts map[[minPart]byte]struct{}
	short map[string]bool // the forms that have no parts
}

// NewFilter returns a Filter for values of any size.
func NewFilter(values ...string) *Filter {
	f := &Filter{parts: map[[minPart]byte]struct{}{}, short: map[string]bool{}}
	for _, value := range values {
		for _, form := range slices.Compact(formsOf(value)) {
			if form != "" && len(form) < minPart {
				f.short[form] = true
			}
			for i := 0; i+minPart <= len(form); i++ {
				f.parts[partAt(form, i)] = struct{}{}
			}
		}
	}
	return f
}

func partAt(text string, i int) (part [minPart]byte) {
	copy(part[:], text[i:])
	return part
}

// Hide returns a text without the values.
func (f *Filter) Hide(text string) string {
	hidden := make(mask, len(text))
	f.mark(hidden, text)
	return hidden.apply(text)
}

// Cut splits a text that will be continued, near its end and outside any value. So Hide works on each piece. It splits
// a value only if the whole second half of the text is hidden.
func (f *Filter) Cut(text string) (head, rest string) {
	hidden := make(mask, len(text))
	f.mark(hidden, text)
	i := max(0, len(text)-minPart)
	for i > len(text)/2 && hidden[i] {
		i--
	}
	return text[:i], text[i:]
}

// mark adds the bytes of a text that belong to a value.
func (f *Filter) mark(hidden mask, text string) {
	parts := make(mask, len(text))
	for i := 0; i+minPart <= len(text); i++ {
		if _, ok := f.parts[partAt(text, i)]; ok {
			parts.set(i, minPart)
		}
	}
	for start, end := range parts.runs {
		word := strings.TrimSpace(text[start:end])
		if len(word) >= minPart {
			hidden.set(start+strings.Index(text[start:end], word), len(word))
		}
	}
	for length := 1; length < minPart && len(f.short) > 0; length++ {
		for i := 0; i+length <= len(text); i++ {
			if f.short[text[i:i+length]] {
				hidden.set(i, length)
			}
		}
	}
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
