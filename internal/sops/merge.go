package sops

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Merge returns the encrypted file that has the changes of both p and theirs since base, which is nil if both have
// added the file. Maps are merged key by key, and lists as a whole. If both have changed a value, the result has that
// of p, and conflicts names it. The public keys are merged too.
func (p *Plaintext) Merge(base, theirs *Plaintext) (text []byte, conflicts []string, err error) {
	original := &node{}
	var recipients []string
	if base != nil {
		original, recipients = base.documents(), base.file.Recipients
	}
	if !p.hasSameSettings(theirs) {
		return nil, nil, errors.New("the two versions differ in their format, their rules, or keys other than age's")
	}
	m := merger{}
	merged := &tree{documents: m.documents(original, p.documents(), theirs.documents()), indent: p.file.tree.indent}
	w := p.writer()
	recipients = mergeSets(recipients, p.file.Recipients, theirs.file.Recipients)
	if err := w.rekey(recipients); err != nil {
		return nil, nil, err
	}
	text, err = w.write(merged)
	return text, m.conflicts, err
}

func (p *Plaintext) hasSameSettings(other *Plaintext) bool {
	a, b := p.file, other.file
	return a.Format == b.Format && a.Rules == b.Rules && slices.Equal(a.OtherKeys, b.OtherKeys)
}

// documents returns a node whose children are the decrypted documents.
func (p *Plaintext) documents() *node {
	return &node{children: p.file.tree.with(p.file.leaves, p.plain).documents}
}

// mergeSets returns the items that both sides have, or that one has added.
func mergeSets(base, ours, theirs []string) (merged []string) {
	for _, item := range slices.Concat(ours, theirs) {
		isKept := !slices.Contains(base, item) || slices.Contains(ours, item) && slices.Contains(theirs, item)
		if isKept && !slices.Contains(merged, item) {
			merged = append(merged, item)
		}
	}
	return merged
}

type merger struct{ conflicts []string }

// documents merges documents one by one if both sides have the same objects in the same order.
func (m *merger) documents(base, ours, theirs *node) []*node {
	isAdded := len(base.children) == 0
	if isAdded {
		base.children = make([]*node, len(ours.children))
	}
	isAligned := func(side *node) bool { return slices.EqualFunc(ours.children, side.children, isSameObject) }
	if !isAligned(theirs) || !isAdded && !isAligned(base) {
		return m.value("the list of documents", base, ours, theirs).children
	}
	merged := make([]*node, len(ours.children))
	for i := range merged {
		name := ""
		if len(merged) > 1 {
			name = fmt.Sprintf("(document %d)", i+1)
		}
		merged[i] = m.value(name, base.children[i], ours.children[i], theirs.children[i])
	}
	return merged
}

func isSameObject(a, b *node) bool {
	identity := func(document *node) [3]string {
		metadata := cmp.Or(document.get("metadata"), &node{})
		return [3]string{document.get("kind").text(), metadata.get("namespace").text(), metadata.get("name").text()}
	}
	return identity(a) == identity(b)
}

// isEqual reports whether two nodes have the same content. Both may be nil.
func isEqual(a, b *node) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.kind == b.kind && a.key == b.key && reflect.DeepEqual(a.value, b.value) &&
		slices.EqualFunc(a.children, b.children, isEqual)
}

// value merges one value. nil stands for a missing one.
func (m *merger) value(name string, base, ours, theirs *node) *node {
	isMap := func(n *node) bool { return n != nil && n.kind == mapNode }
	switch {
	case isEqual(ours, theirs), isEqual(base, theirs):
		return ours
	case isEqual(base, ours):
		return theirs
	case isMap(ours) && isMap(theirs) && (base == nil || isMap(base)):
		return m.entries(name, cmp.Or(base, &node{}), ours, theirs)
	}
	m.conflicts = append(m.conflicts, name)
	return ours
}

// entries merges maps. Comments go with the entry that they precede, and new entries of theirs come last.
func (m *merger) entries(name string, base, ours, theirs *node) *node {
	merged := *ours
	merged.children = nil
	sides := [3]entries{entriesOf(base), entriesOf(ours), entriesOf(theirs)}
	keys := slices.Concat(sides[1].keys, sides[2].keys)
	seen := map[string]bool{}
	for _, key := range keys {
		if seen[key] {
			continue
		}
		seen[key] = true
		b, o, t := sides[0].byKey[key], sides[1].byKey[key], sides[2].byKey[key]
		if value := m.value(strings.TrimPrefix(name+"."+key, "."), b.value, o.value, t.value); value != nil {
			merged.children = append(merged.children, mergeComments(b.comments, o.comments, t.comments)...)
			merged.children = append(merged.children, value)
		}
	}
	merged.children = append(merged.children, mergeComments(sides[0].rest, sides[1].rest, sides[2].rest)...)
	return &merged
}

func mergeComments(base, ours, theirs []*node) []*node {
	if slices.EqualFunc(base, ours, isEqual) {
		return theirs
	}
	return ours
}

// entries are the children of a map.
type entries struct {
	keys  []string
	byKey map[string]commented
	rest  []*node // the comments after the last entry
}

// commented is a value with the comments before it.
type commented struct {
	comments []*node
	value    *node
}

func entriesOf(n *node) entries {
	e := entries{byKey: map[string]commented{}}
	for _, child := range n.children {
		if child.kind == commentNode {
			e.rest = append(e.rest, child)
			continue
		}
		e.keys = append(e.keys, child.key)
		e.byKey[child.key], e.rest = commented{comments: e.rest, value: child}, nil
	}
	return e
}
