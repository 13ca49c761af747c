package fielddiff

import (
	"maps"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Tree holds the encrypted fields at and below one value of a manifest. It is nil if there are none.
type Tree struct {
	Digest   string           // set for a leaf
	children map[string]*Tree // by map key or list index; nil for a leaf
}

// TreeOf returns nil if there are no fields.
func TreeOf(fields []object.EncryptedField) *Tree {
	if len(fields) == 0 {
		return nil
	}
	root := &Tree{}
	for _, f := range fields {
		node := root
		for _, step := range f.Path {
			if node.children == nil {
				node.children = map[string]*Tree{}
			}
			if node.children[step] == nil {
				node.children[step] = &Tree{}
			}
			node = node.children[step]
		}
		node.Digest = f.Digest
	}
	return root
}

// At returns the subtree at a path. A path that leads through an encrypted field returns that field.
func (t *Tree) At(path ...string) *Tree {
	for _, step := range path {
		if t == nil || t.isLeaf() {
			break
		}
		t = t.children[step]
	}
	return t
}

func (t *Tree) isLeaf() bool { return t != nil && t.children == nil }

// Has reports whether the tree has a field with the same ciphertext.
func (t *Tree) Has(f object.EncryptedField) bool {
	found := t.At(f.Path...)
	return found.isLeaf() && found.Digest == f.Digest
}

// HasInItems reports whether any item of a list has an encrypted field of this name.
func (t *Tree) HasInItems(name string) bool {
	if t == nil {
		return false
	}
	for _, item := range t.children {
		if item.At(name) != nil {
			return true
		}
	}
	return false
}

// equal reports whether two trees have the same fields with the same ciphertexts.
func (t *Tree) equal(other *Tree) bool {
	if t == nil || other == nil {
		return t == other
	}
	return t.Digest == other.Digest && maps.EqualFunc(t.children, other.children, (*Tree).equal)
}

// Nested returns the tree as nested maps, with digests as leaves.
func (t *Tree) Nested() any {
	if t.isLeaf() {
		return t.Digest
	}
	out := make(map[string]any, len(t.children))
	for step, child := range t.children {
		out[step] = child.Nested()
	}
	return out
}

// Missing returns the fields whose paths are not in the tree.
func (t *Tree) Missing(fields []object.EncryptedField) []object.EncryptedField {
	return slices.DeleteFunc(slices.Clone(fields), func(f object.EncryptedField) bool { return t.At(f.Path...) != nil })
}
