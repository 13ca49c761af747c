package plan

import (
	"maps"
	"slices"

	"github.com/mainstay-cluster/mainstay/cluster/conceal"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
)

// encryptedAnnotation holds a declaration's encrypted fields, as the JSON of a Tree. It is set on Sources. It is
// also set on objects that outlive their declaration: retained ones, and Pods that wait to be replaced. It is about as
// long as the fields' names plus 50 bytes each, which is less than they take in Git.
const encryptedAnnotation = object.EncryptedAnnotation

// encodeEncrypted returns the value of encryptedAnnotation, or "" if there are no fields.
func encodeEncrypted(fields []object.EncryptedField) string {
	if len(fields) == 0 {
		return ""
	}
	return string(marshal(fielddiff.TreeOf(fields).Nested()))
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
	old := fielddiff.TreeOf(recorded)
	return slices.ContainsFunc(fields, func(f object.EncryptedField) bool { return !old.Has(f) })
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
func (c *Change) encryption() (before, after *fielddiff.Tree) {
	before = fielddiff.TreeOf(EncryptedFields(c.OldSource))
	switch {
	case c.Source != nil:
		after = fielddiff.TreeOf(EncryptedFields(c.Source))
	case !c.Undeclared:
		after = before
	}
	if c.Before != nil && awaitsReplacement(c.Before) && c.Before.GetAnnotations()[encryptedAnnotation] != "" {
		before = fielddiff.TreeOf(conceal.Fields(c.Before.GetAnnotations()[encryptedAnnotation]))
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
