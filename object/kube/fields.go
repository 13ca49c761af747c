package kube

import (
	_ "embed"
	"fmt"
	"strings"
	"sync"
)

//go:embed fields.txt
var fieldsText string

// node describes one field: the fields below it, the supported values, or why it is refused.
type node struct {
	below  map[string]*node // the fields below; nil if any are allowed
	order  []string         // the keys of below, in the order of fields.txt
	list   bool
	keyed  bool     // the field is a map, so its keys are not field names
	oneOf  bool     // a union: the field that is set matters even if it is empty
	values []string // the supported values; nil if any
	idle   []string // values that have no effect; empty but not nil means all values
	blank  bool     // the field is supported, but dropped if it is empty
	note   string
	refuse string
	copied bool              // refused because only a cluster writes it
	advice map[string]string // what to do instead, by unsupported value
}

// fieldTrees returns the tree of each section of fields.txt by its title, which for kinds is the kind's name.
var fieldTrees = sync.OnceValue(func() map[string]*node {
	trees, err := parseFields(fieldsText)
	if err != nil {
		panic(err) // a bug: the text is embedded, and a test parses it
	}
	return trees
})

func parseFields(text string) (map[string]*node, error) {
	trees := make(map[string]*node)
	var current *node
	links := make(map[*node]string)
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		switch {
		case line == "" || strings.HasPrefix(line, "#"):
		case strings.HasPrefix(line, "["):
			current = &node{below: map[string]*node{}}
			trees[strings.Trim(line, "[]")] = current
		case current == nil:
			return nil, fmt.Errorf("fields.txt:%d: a field outside of a section", i+1)
		default:
			current.parse(line, links)
		}
	}
	return trees, link(trees, links)
}

// parse adds one line of fields.txt below n.
func (n *node) parse(line string, links map[*node]string) {
	line, note, _ := strings.Cut(line, " # ")
	mark, rest, marked := strings.Cut(line, " ")
	if marked && (mark == "!" || mark == "^") {
		path, why, _ := strings.Cut(rest, ": ")
		path, value, ofValue := strings.Cut(path, " = ")
		field := n.at(path)
		if ofValue {
			if field.advice == nil {
				field.advice = map[string]string{}
			}
			field.advice[value] = why
			return
		}
		field.refuse, field.copied = why, mark == "^"
		return
	}
	if path, section, ok := strings.Cut(line, " -> "); ok {
		links[n.at(path)] = section
		return
	}
	if mark == "+" {
		n.at(rest).oneOf = true
		return
	}
	path, text, _ := strings.Cut(strings.TrimLeft(line, "~? "), " = ")
	values := strings.FieldsFunc(text, func(r rune) bool { return r == '|' || r == ' ' })
	field := n.at(strings.TrimSpace(path))
	field.blank = field.blank || mark == "?"
	if note != "" {
		field.note = note
	}
	if mark == "~" {
		field.idle = append([]string{}, values...)
	} else if len(values) > 0 {
		field.values = values
	}
}

// at returns the node at a path of fields.txt and creates it if necessary.
func (n *node) at(path string) *node {
	for _, key := range strings.Split(path, ".") {
		key, list := strings.CutSuffix(key, "[]")
		key, keyed := strings.CutSuffix(key, "{}")
		if n.below == nil {
			n.below = map[string]*node{}
		}
		if n.below[key] == nil {
			n.below[key] = &node{}
			n.order = append(n.order, key)
		}
		n = n.below[key]
		n.list, n.keyed = n.list || list, n.keyed || keyed
	}
	return n
}

// link resolves the lines that refer to other sections.
func link(trees map[string]*node, links map[*node]string) error {
	for n, section := range links {
		target := trees[section]
		if target == nil {
			return fmt.Errorf("fields.txt: no section [%s]", section)
		}
		n.below, n.order = target.below, target.order
	}
	return nil
}
