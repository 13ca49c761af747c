package edit

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

const defaultIndent = "  "

// field is a key with a value to add to a file. The value is a string, or has one of the types below.
type field struct {
	key   string
	value any
}

type (
	fields []field
	list   []any // without lists, and without strings of several lines
	// literal is a value that is written as it is, such as true.
	literal string
	// explained is a value with a comment of one line.
	explained struct {
		value   any
		comment string
	}
)

// find returns the field with a key, or none.
func (all fields) find(key string) fields {
	return slices.DeleteFunc(slices.Clone(all), func(f field) bool { return f.key != key })
}

// blockLines returns the fields as YAML in block style. indent is the indentation of one level.
func (all fields) blockLines(indent string) (lines []string) {
	for _, f := range all {
		if v, ok := f.value.(explained); ok {
			lines, f.value = append(lines, "# "+v.comment), v.value
		}
		var inner []string
		head := f.key + ":"
		switch v := f.value.(type) {
		case fields:
			inner = v.blockLines(indent)
		case list:
			inner = v.blockLines(indent)
		case literal:
			head += " " + string(v)
		case string:
			if strings.Contains(v, "\n") {
				head, inner = head+" |-", strings.Split(v, "\n")
			} else {
				head += " " + Scalar(v)
			}
		}
		lines = append(append(lines, head), prefixed(indent, inner)...)
	}
	return lines
}

func (all list) blockLines(indent string) (lines []string) {
	for _, item := range all {
		inner := []string{flow(item, Scalar)}
		switch v := item.(type) {
		case fields:
			inner = v.blockLines(indent)
		case explained:
			inner = []string{flow(v.value, Scalar) + " # " + v.comment}
		}
		lines = append(append(lines, "- "+inner[0]), prefixed("  ", inner[1:])...)
	}
	return lines
}

func prefixed(prefix string, lines []string) []string {
	out := make([]string, len(lines))
	for i, line := range lines {
		out[i] = prefix + line
	}
	return out
}

// flow returns a field or a value in flow style. Without comments, the result is JSON if quote is strconv.Quote,
// because all values are ASCII.
func flow(value any, quote func(string) string) string {
	var parts []string
	switch v := value.(type) {
	case literal:
		return string(v)
	case explained:
		const newline = "\n" + defaultIndent + defaultIndent
		return newline + "# " + v.comment + newline + flow(v.value, quote)
	case field:
		return quote(v.key) + ": " + flow(v.value, quote)
	case fields:
		for _, f := range v {
			parts = append(parts, flow(f, quote))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	case list:
		for _, item := range v {
			parts = append(parts, flow(item, quote))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	}
	return quote(value.(string))
}

// plainText matches text without YAML syntax. A leading digit could make it a number or a timestamp, except in IPv4
// addresses.
var plainText = regexp.MustCompile(`^([A-Za-z/]([\w./:@-]*\w)?|(\d+\.){3}[\d./-]+)$`)

// Scalar returns text as a YAML string, without quotes if every parser reads it as text.
func Scalar(text string) string {
	if plainText.MatchString(text) && isString(text) {
		return text
	}
	return strconv.Quote(text)
}

// isString reports whether YAML reads a text without quotes as a string.
func isString(text string) bool {
	parsed := yamltree.ParseYAML([]byte(text), new(yamltree.Problems))
	return len(parsed) == 1 && parsed[0].Type == yamltree.String
}

// below returns a value inside objects with the keys of a path. The path must not be empty.
func below(path fieldPath, value any) fields {
	for _, step := range slices.Backward(path) {
		value = fields{{step, value}}
	}
	return value.(fields)
}
