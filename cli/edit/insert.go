package edit

import (
	"bytes"
	"regexp"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// add adds a field at the end of an object, in the object's style. If the key is there without a value, it gets one.
func (f file) add(object *yamltree.Value, added field) (file, bool) {
	if object == nil || object.Type != yamltree.Object {
		return f, false
	}
	if key, null := object.Find(added.key); null != nil {
		return f.fill(object, key, added), true
	}
	if f.isFlow(object) {
		return f.appendToFlow(object, added)
	}
	if len(object.Keys) == 0 {
		return f, false
	}
	first := object.Keys[0].Position
	end := f.blockEnd(first, func([]byte) bool { return true })
	return f.insertLines(end, first.Column-1, fields{added}.blockLines(f.indentOf(object))), true
}

// fill gives a value to a key whose value is null.
func (f file) fill(object *yamltree.Value, key yamltree.Key, added field) file {
	i := f.offset(key.Position)
	i += f.match(keyToken, i)
	f = f.splice(i, i+f.match(nullToken, i), "")
	if _, isText := added.value.(string); isText || f.isFlow(object) {
		return f.splice(i, i, " "+flow(added.value, f.quoteStyle()))
	}
	return f.insertLines(f.lineEnd(i), key.Column-1, fields{added}.blockLines(f.indentOf(object))[1:])
}

// appendTo adds an item at the end of the list under a key of an object. It creates the list if necessary.
func (f file) appendTo(object *yamltree.Value, key string, item any) (file, bool) {
	items := object.Get(key)
	switch {
	case items == nil || items.Type == yamltree.Null:
		return f.add(object, field{key, list{item}})
	case f.isFlow(items):
		return f.appendToFlow(items, item)
	}
	dash := f.start(items)
	indent := dash - f.lineStart(dash)
	at := yamltree.Position{Line: bytes.Count(f.text[:dash], []byte("\n")) + 1, Column: indent + 1}
	return f.insertLines(f.blockEnd(at, isListItem), indent, list{item}.blockLines(defaultIndent)), true
}

// appendBelow is like appendTo for the list at the end of a path. It adds the keys that are missing.
func (f file) appendBelow(object *yamltree.Value, path fieldPath, item fields) (file, bool) {
	if object == nil {
		return f, false
	}
	if len(path) == 1 {
		return f.appendTo(object, path[0], item)
	}
	inner, _, depth := object.Follow(path[:1])
	if depth == 0 || inner.Type == yamltree.Null {
		return f.add(object, below(path, list{item})[0])
	}
	return f.appendBelow(inner, path[1:], item)
}

// appendText is like appendTo for a string, but writes a new list in flow style.
func (f file) appendText(object *yamltree.Value, key, text string) (file, bool) {
	if items := object.Get(key); items == nil || items.Type == yamltree.Null {
		return f.add(object, field{key, literal(flow(list{text}, Scalar))})
	}
	return f.appendTo(object, key, text)
}

func isListItem(line []byte) bool { return bytes.HasPrefix(line, []byte("-")) }

// removeBlockField removes the lines of a field, if an object has it and is in block style. object may be nil.
func (f file) removeBlockField(object *yamltree.Value, name string) file {
	if object.Get(name) == nil || f.isFlow(object) {
		return f
	}
	key, _ := object.Find(name)
	end := f.blockEnd(key.Position, isListItem)
	return f.splice(f.lineStart(f.offset(key.Position)), end+f.match(lineBreak, end), "")
}

// replaceFlow replaces a value in flow style.
func (f file) replaceFlow(v *yamltree.Value, value any) file {
	open := f.start(v)
	end, ok := f.lastTokenEnd(open)
	if !ok {
		return f
	}
	return f.splice(open, end+f.match(flowBlank, end)+1, flow(value, f.quoteStyle()))
}

// start returns the index at which a value begins, after its anchor and tag.
func (f file) start(v *yamltree.Value) int {
	i := f.offset(v.Position)
	return i + f.match(preamble, i)
}

func (f file) isFlow(v *yamltree.Value) bool { return f.has(f.start(v), "{") || f.has(f.start(v), "[") }

// indentOf returns the indentation of one level, as an object's own fields have it.
func (f file) indentOf(object *yamltree.Value) string {
	for i, inner := range object.Items {
		if len(inner.Keys) > 0 && inner.Keys[0].Line > object.Keys[i].Line && !f.isFlow(inner) {
			return strings.Repeat(" ", max(inner.Keys[0].Column-object.Keys[i].Column, 1))
		}
	}
	return defaultIndent
}

var documentMarker = regexp.MustCompile(`^(---|\.\.\.)(\s|$)`)

// blockEnd returns the end of the last line of the block that begins at a position. continues decides about the lines
// that are indented like the block itself. Comments after the block belong to what follows, unless they are indented
// further.
func (f file) blockEnd(at yamltree.Position, continues func(line []byte) bool) int {
	last := f.lineEnd(f.offset(at))
	for end := last; end < len(f.text); {
		start := end + f.match(lineBreak, end)
		end = f.lineEnd(start)
		line := bytes.TrimLeft(f.text[start:end], " ")
		column := end - start - len(line) + 1
		switch {
		case isBlank(line), line[0] == '#' && column <= at.Column:
		case column < at.Column, column == at.Column && !continues(line), documentMarker.Match(f.text[start:end]):
			return last
		default:
			last = end
		}
	}
	return last
}

// insertLines inserts indented lines after the line that ends at end.
func (f file) insertLines(end, indent int, lines []string) file {
	return f.splice(end, end, strings.Join(prefixed(f.newline(end)+strings.Repeat(" ", indent), lines), ""))
}

// appendToFlow adds a field or an item before the closing bracket of a value. If the value's first entry begins a line,
// so does the new one.
func (f file) appendToFlow(v *yamltree.Value, added any) (file, bool) {
	open := f.start(v)
	end, ok := f.lastTokenEnd(open)
	if !ok {
		return f, false
	}
	text := flow(added, f.quoteStyle())
	if end == open+1 {
		return f.splice(end, end, text), true
	}
	if !f.has(end-1, ",") {
		f = f.splice(end, end, ",")
		end++
	}
	first := open + 1 + f.match(preamble, open+1)
	indent := f.text[f.lineStart(first):first]
	if !isBlank(indent) {
		return f.splice(end, end, " "+text), true
	}
	if rest := bytes.TrimSpace(f.text[end:f.lineEnd(end)]); bytes.HasPrefix(rest, []byte("#")) {
		end = f.lineEnd(end) // the comment stays with its entry
	}
	return f.splice(end, end, f.newline(end)+string(indent)+text), true
}

var (
	flowBlank = regexp.MustCompile(`^(\s+(#[^\r\n]*)?)+`)
	flowToken = regexp.MustCompile(`^(` + quotedPattern + `|[\[\]{},:]|[^\s\[\]{},]+)`)
)

// lastTokenEnd returns the end of the last token before the bracket that closes the one at open.
func (f file) lastTokenEnd(open int) (end int, ok bool) {
	depth := 0
	for i := open; i < len(f.text); i = end + f.match(flowBlank, end) {
		switch f.text[i] {
		case '{', '[':
			depth++
		case '}', ']':
			depth--
			if depth == 0 {
				return end, true
			}
		}
		end = i + max(f.match(flowToken, i), 1)
	}
	return 0, false
}

var jsonStart = regexp.MustCompile(`^\x{FEFF}?[\s\[]*\{\s*"`)

// quoteStyle returns the function that writes keys and strings in flow style. JSON must stay JSON.
func (f file) quoteStyle() func(string) string {
	if jsonStart.Match(f.text) {
		return strconv.Quote
	}
	return Scalar
}
