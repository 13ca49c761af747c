package edit

import (
	"bytes"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// file is the text of a YAML or JSON file. Its edits return a copy in which all other bytes are the same, or false if
// they do not apply. They need not be right for every form of YAML, because each result is verified.
type file struct {
	name string
	text []byte
}

func (f file) documents() []*yamltree.Value {
	text := bytes.TrimPrefix(f.text, yamltree.ByteOrderMark)
	if strings.EqualFold(path.Ext(f.name), ".json") {
		return yamltree.ParseJSON(text, new(yamltree.Problems))
	}
	return yamltree.ParseYAML(text, new(yamltree.Problems))
}

// objectAt returns the document or the item of a List that begins at a position, or nil.
func (f file) objectAt(at yamltree.Position) *yamltree.Value {
	for queue := f.documents(); len(queue) > 0; queue = queue[1:] {
		if queue[0].Position == at {
			return queue[0]
		}
		if items := queue[0].Get("items"); items != nil {
			queue = append(queue, items.Items...)
		}
	}
	return nil
}

// offset returns the index of the byte at a position.
func (f file) offset(at yamltree.Position) int {
	i := len(f.text) - len(bytes.TrimPrefix(f.text, yamltree.ByteOrderMark))
	for range at.Line - 1 {
		i = min(f.lineEnd(i)+f.match(lineBreak, f.lineEnd(i)), len(f.text))
	}
	for range at.Column - 1 {
		_, size := utf8.DecodeRune(f.text[i:])
		i += size
	}
	return i
}

// lineEnd returns the index of the first line break at or after i, or the length of the text.
func (f file) lineEnd(i int) int {
	if n := bytes.IndexAny(f.text[i:], "\r\n"); n >= 0 {
		return i + n
	}
	return len(f.text)
}

func (f file) lineStart(i int) int { return bytes.LastIndexAny(f.text[:i], "\r\n") + 1 }

// newline returns the line break that the file uses near i.
func (f file) newline(i int) string {
	for _, end := range []int{f.lineEnd(i), f.lineEnd(0)} {
		if n := f.match(lineBreak, end); n > 0 {
			return string(f.text[end : end+n])
		}
	}
	return "\n"
}

const quotedPattern = `"(?:[^"\\]|\\(?s:.))*"|'(?:[^']|'')*'`

var (
	lineBreak  = regexp.MustCompile(`^(\r\n|\r|\n)`)
	quoted     = regexp.MustCompile(`^(` + quotedPattern + `)`)
	keyToken   = regexp.MustCompile(`^(` + quotedPattern + `|[\w./-]+)[ \t]*:`)
	aliasToken = regexp.MustCompile(`^\*[\w-]+`)
	nullToken  = regexp.MustCompile(`^[ \t]+(null|Null|NULL|~)`)
	// preamble is what may come before a value: blanks, comments, an anchor and a tag.
	preamble    = regexp.MustCompile(`^(\s|#[^\r\n]*|&[\w-]+|!!\w+)*`)
	lineValue   = regexp.MustCompile(`^(\$\{[^}\r\n]*\}|[^\s,}\]])+`)
	blockHeader = regexp.MustCompile(`^[|>][^\r\n]*\s+`)
)

// match returns the length of the match of an anchored pattern at i, or 0.
func (f file) match(pattern *regexp.Regexp, i int) int { return len(pattern.Find(f.text[i:])) }

func (f file) has(i int, text string) bool { return bytes.HasPrefix(f.text[i:], []byte(text)) }

func (f file) splice(from, to int, text string) file {
	return file{f.name, slices.Concat(f.text[:from], []byte(text), f.text[to:])}
}

// replace replaces the string at a position, or the value of the key at that position. It keeps the string's quotes.
func (f file) replace(at yamltree.Position, old, value string) (file, bool) {
	i := f.offset(at)
	if old == "" || !f.has(i, old) || f.has(i+len(old), ":") { // a plain value with a colon looks like a key
		i += f.match(keyToken, i)
	}
	i += f.match(preamble, i)
	switch {
	case f.has(i, `"`):
		return f.splice(i, i+f.match(quoted, i), strconv.Quote(value)), true
	case f.has(i, "'"):
		return f.splice(i, i+f.match(quoted, i), "'"+value+"'"), true
	case f.has(i, "*"):
		return f.splice(i, i+f.match(aliasToken, i), Scalar(value)), true
	case f.has(i, "|"), f.has(i, ">"):
		i += f.match(blockHeader, i)
	default:
		value = Scalar(value)
	}
	if old == "" || !f.has(i, old) {
		return f, false
	}
	return f.splice(i, i+len(old), value), true
}

// valueAt returns the indexes at which the string at a position, or the value of the key there, begins and ends. They
// exclude its quotes. A string without quotes ends at its first blank.
func (f file) valueAt(at yamltree.Position) (from, to int) {
	from = f.offset(at)
	key := f.match(keyToken, from)
	isPlainValue := f.match(lineValue, from+key) > 0 && f.match(quoted, from) == 0 // with a colon, it looks like a key
	if !isPlainValue {
		from += key
	}
	from += f.match(preamble, from)
	if n := f.match(quoted, from); n > 0 {
		return from + 1, from + n - 1
	}
	return from, from + f.match(lineValue, from)
}

// set sets a field below an object, and adds the keys that are missing.
func (f file) set(object *yamltree.Value, path fieldPath, value string) (file, bool) {
	key, inner := object.Find(path[0])
	switch {
	case inner == nil || inner.Type == yamltree.Null:
		return f.add(object, below(path, value)[0])
	case len(path) == 1:
		return f.replace(key.Position, inner.Text, value)
	}
	return f.set(inner, path[1:], value)
}

// setOrRemove is like set for one key. If value is "", it removes the key's line. If that line has anything else, such
// as a comment, it sets the key to "" instead.
func (f file) setOrRemove(object *yamltree.Value, name, value string) (file, bool) {
	key, old := object.Find(name)
	if yamltree.StringOf(old) == value {
		return f, true
	}
	if value == "" && !f.isFlow(object) {
		i := f.offset(key.Position)
		start, end := f.lineStart(i), f.lineEnd(i)
		if isBlank(f.text[start:i]) && !bytes.Contains(f.text[i:end], []byte("#")) {
			return f.splice(start, end+f.match(lineBreak, end), ""), true
		}
	}
	return f.set(object, fieldPath{name}, value)
}

func isBlank(text []byte) bool { return len(bytes.TrimSpace(text)) == 0 }
