package sops

import (
	"fmt"
	"slices"
	"strings"
)

const (
	// maxDepth and maxContextBytes keep the cost of a file linear: each value is authenticated with all its keys.
	maxDepth        = 100
	maxContextBytes = 2048
	// binaryKey holds the content of a binary file.
	binaryKey = "data"
)

// tree is a file in any format.
type tree struct {
	documents []*node // maps
	indent    string  // one level
}

type kind int

const (
	scalarNode kind = iota
	mapNode
	listNode
	commentNode
)

// comment is the text of one line after the #.
type comment string

// node is a value or a comment. Comments are children of the map or list that they are in, before what they describe.
type node struct {
	kind     kind
	key      string // if the node is a value in a map
	value    any    // nil, a comment, or one of the types under Type
	children []*node
	inline   bool // whether a comment is at the end of the next value's line

	line, column int
	span         // of a ciphertext with its quotes, or of a whole entry of metadata. It starts at -1 if unknown.
}

// span is a range of bytes in the file.
type span struct{ start, end int }

func (n *node) errorf(format string, args ...any) error {
	return &Error{Line: n.line, Column: n.column, Message: fmt.Sprintf(format, args...)}
}

// text returns the string or comment that n holds, or "". n may be nil.
func (n *node) text() string {
	if n == nil {
		return ""
	}
	if c, ok := n.value.(comment); ok {
		return string(c)
	}
	s, _ := n.value.(string)
	return s
}

// get returns an entry of a map, or nil.
func (n *node) get(key string) *node {
	if i := slices.IndexFunc(n.children, func(entry *node) bool { return entry.key == key }); i >= 0 {
		return n.children[i]
	}
	return nil
}

// set replaces an entry of a map, or inserts it before the first greater key.
func (n *node) set(entry *node) {
	if old := n.get(entry.key); old != nil {
		n.children[slices.Index(n.children, old)] = entry
		return
	}
	i := slices.IndexFunc(n.children, func(other *node) bool { return other.key > entry.key })
	if i < 0 {
		i = len(n.children)
	}
	n.children = slices.Insert(n.children, i, entry)
}

func readTree(format Format, text []byte) (*tree, error) {
	switch format {
	case YAML:
		return readYAML(text)
	case JSON:
		return readJSON(text)
	case Dotenv:
		return readDotenv(text)
	case Binary:
		document := &node{kind: mapNode, children: []*node{{key: binaryKey, value: string(text)}}}
		return &tree{documents: []*node{document}, indent: "\t"}, nil
	case INI:
		return nil, errINI
	}
	return nil, fmt.Errorf("unknown format %q", format)
}

func (t *tree) write(format Format) ([]byte, error) {
	switch format {
	case YAML:
		return writeYAML(t)
	case JSON:
		return writeJSON(t)
	case Dotenv:
		return writeDotenv(t), nil
	}
	return []byte(t.documents[0].get(binaryKey).text()), nil
}

// with returns a copy of t in which the leaves have other values.
func (t *tree) with(leaves []leaf, values []any) *tree {
	next := 0
	var clone func(n *node) *node
	clone = func(n *node) *node {
		c := *n
		if next < len(leaves) && leaves[next].node == n {
			c.kind, c.value = scalarNode, values[next]
			if _, ok := c.value.(comment); ok {
				c.kind = commentNode
			}
			next++
		}
		c.children = make([]*node, len(n.children))
		for i, child := range n.children {
			c.children[i] = clone(child)
		}
		return &c
	}
	return &tree{documents: clone(&node{children: t.documents}).children, indent: t.indent}
}

// leaf is a scalar or a comment.
type leaf struct {
	*node
	*place
	document  int
	encrypted bool // whether the rules cover it
}

// place is the path from a document's root to a node.
type place struct {
	parent *place // nil for a document
	step   any    // a key or a list index, or nil for a comment in a map
	bytes  int    // the length of the context
}

func (p *place) inList() bool {
	_, ok := p.step.(int)
	return ok
}

func (p *place) path() []any {
	var path []any
	for ; p != nil; p = p.parent {
		if p.step != nil {
			path = append(path, p.step)
		}
	}
	slices.Reverse(path)
	return path
}

// context returns the data that is authenticated with a value.
func (p *place) context() string { return strings.Join(p.keys(), ":") + ":" }

// keys returns the path without list indexes.
func (p *place) keys() (keys []string) {
	for _, step := range p.path() {
		if key, ok := step.(string); ok {
			keys = append(keys, key)
		}
	}
	return keys
}

// name returns the path for a message.
func (p *place) name() string {
	var name strings.Builder
	for _, step := range p.path() {
		if index, ok := step.(int); ok {
			fmt.Fprintf(&name, "[%d]", index)
		} else {
			fmt.Fprint(&name, ".", step)
		}
	}
	return strings.TrimPrefix(name.String(), ".")
}

// leaves is like walk, without the leaves that are null or empty. sops skips those.
func (t *tree) leaves(rules Rules) ([]leaf, error) {
	all, err := t.walk(rules)
	isEmpty := func(l leaf) bool { return l.value == nil || l.value == "" || l.value == comment("") }
	return slices.DeleteFunc(all, isEmpty), err
}

// walk returns the leaves in the order of the file.
func (t *tree) walk(rules Rules) ([]leaf, error) {
	m, err := rules.compile()
	if err != nil {
		return nil, err
	}
	w := walker{matcher: m}
	for i, document := range t.documents {
		w.document = i
		if err := w.walk(document, scope{place: &place{}}); err != nil {
			return nil, err
		}
	}
	return w.leaves, nil
}

type walker struct {
	matcher
	document int
	leaves   []leaf
}

// scope is a place, and whether the rule has matched along its path.
type scope struct {
	*place
	matched bool
}

func (w *walker) walk(n *node, s scope) error {
	switch {
	case s.bytes > maxContextBytes:
		return n.errorf("the path to this value is longer than %d bytes", maxContextBytes)
	case n.kind == mapNode || n.kind == listNode:
		return w.walkChildren(n, s)
	}
	w.leaves = append(w.leaves, leaf{n, s.place, w.document, s.matched == w.encrypts})
	return nil
}

func (w *walker) walkChildren(n *node, outer scope) error {
	index := 0
	marked := false // whether a comment since the last value has matched
	seen := map[string]bool{}
	for _, child := range n.children {
		s := scope{&place{parent: outer.place, bytes: outer.bytes}, outer.matched || marked}
		if n.kind == listNode {
			s.step = index
		}
		switch {
		case child.kind == commentNode:
			marked = marked || w.comment(child.text())
			s.matched = s.matched || marked && !w.encrypts // The comment that matches always stays readable.
		case n.kind == listNode:
			marked = false
			if !isEncryptedComment(child.text()) {
				index++
			}
		case seen[child.key]:
			return child.errorf("the key %q appears twice", child.key)
		default:
			marked, seen[child.key] = false, true
			s.step = child.key
			s.bytes += len(child.key) + len(":")
			s.matched = s.matched || w.key(child.key)
		}
		if err := w.walk(child, s); err != nil {
			return err
		}
	}
	return nil
}
