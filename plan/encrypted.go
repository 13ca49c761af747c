package plan

import (
	"maps"
	"slices"

	"github.com/mainstay-cluster/mainstay/cluster/conceal"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// encryptedAnnotation holds a declaration's encrypted fields, as the JSON of a fieldTree. It is set on Sources. It is
// also set on objects that outlive their declaration: retained ones, and Pods that wait to be replaced. It is about as
// long as the fields' names plus 50 bytes each, which is less than they take in Git.
const encryptedAnnotation = object.EncryptedAnnotation

// fieldTree holds the encrypted fields at and below one value of a manifest. It is nil if there are none.
type fieldTree struct {
	digest   string                // set for a leaf
	children map[string]*fieldTree // by map key or list index; nil for a leaf
}

func treeOf(fields []object.EncryptedField) *fieldTree {
	if len(fields) == 0 {
		return nil
	}
	root := &fieldTree{}
	for _, f := range fields {
		node := root
		for _, step := range f.Path {
			if node.children == nil {
				node.children = map[string]*fieldTree{}
			}
			if node.children[step] == nil {
				node.children[step] = &fieldTree{}
			}
			node = node.children[step]
		}
		node.digest = f.Digest
	}
	return root
}

// at returns the subtree at a path. A path that leads through an encrypted field returns that field.
func (t *fieldTree) at(path ...string) *fieldTree {
	for _, step := range path {
		if t == nil || t.isLeaf() {
			break
		}
		t = t.children[step]
	}
	return t
}

func (t *fieldTree) isLeaf() bool { return t != nil && t.children == nil }

// has reports whether the tree has a field with the same ciphertext.
func (t *fieldTree) has(f object.EncryptedField) bool {
	found := t.at(f.Path...)
	return found.isLeaf() && found.digest == f.Digest
}

// hasInItems reports whether any item of a list has an encrypted field of this name.
func (t *fieldTree) hasInItems(name string) bool {
	if t == nil {
		return false
	}
	for _, item := range t.children {
		if item.at(name) != nil {
			return true
		}
	}
	return false
}

// equal reports whether two trees have the same fields with the same ciphertexts.
func (t *fieldTree) equal(other *fieldTree) bool {
	if t == nil || other == nil {
		return t == other
	}
	return t.digest == other.digest && maps.EqualFunc(t.children, other.children, (*fieldTree).equal)
}

// nested returns the tree as nested maps, with digests as leaves.
func (t *fieldTree) nested() any {
	if t.isLeaf() {
		return t.digest
	}
	out := make(map[string]any, len(t.children))
	for step, child := range t.children {
		out[step] = child.nested()
	}
	return out
}

// encodeEncrypted returns the value of encryptedAnnotation, or "" if there are no fields.
func encodeEncrypted(fields []object.EncryptedField) string {
	if len(fields) == 0 {
		return ""
	}
	return string(marshal(treeOf(fields).nested()))
}

// EncryptedFields returns the fields that a Source records as encrypted, sorted by path. source may be nil.
func EncryptedFields(source *object.Source) []object.EncryptedField {
	if source == nil {
		return nil
	}
	return conceal.Fields(source.Annotations[encryptedAnnotation])
}

// HasOtherCiphertext reports whether any of the fields is missing from recorded, or has a different ciphertext there.
func HasOtherCiphertext(fields, recorded []object.EncryptedField) bool {
	old := treeOf(recorded)
	return slices.ContainsFunc(fields, func(f object.EncryptedField) bool { return !old.has(f) })
}

// setEncrypted sets or removes encryptedAnnotation. It replaces the object's annotations, which may be shared.
func setEncrypted(obj object.Object, annotation string) {
	if obj.GetAnnotations()[encryptedAnnotation] == annotation {
		return
	}
	annotations := map[string]string{}
	maps.Copy(annotations, obj.GetAnnotations())
	annotations[encryptedAnnotation] = annotation
	if annotation == "" {
		delete(annotations, encryptedAnnotation)
	}
	obj.SetAnnotations(annotations)
}

// encryption returns the encrypted fields of a change's object before and after the change.
func (c *Change) encryption() (before, after *fieldTree) {
	before = treeOf(EncryptedFields(c.OldSource))
	switch {
	case c.Source != nil:
		after = treeOf(EncryptedFields(c.Source))
	case !c.Undeclared:
		after = before
	}
	if c.Before != nil && awaitsReplacement(c.Before) && c.Before.GetAnnotations()[encryptedAnnotation] != "" {
		before = treeOf(conceal.Fields(c.Before.GetAnnotations()[encryptedAnnotation]))
	}
	return before, after
}

// outliving returns the live object of a change that ends its declaration. The object remembers its encrypted fields.
func (c *Change) outliving() object.Object {
	if c.OldSource == nil || c.Before.GetAnnotations()[encryptedAnnotation] != "" {
		return c.Before
	}
	obj := object.ShallowCopy(c.Before)
	setEncrypted(obj, c.OldSource.Annotations[encryptedAnnotation])
	return obj
}
