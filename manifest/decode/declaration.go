package decode

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/release"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Declaration is one object of a file, with what is needed to check it against other objects.
type Declaration struct {
	Object object.Object // the decoded object, with TypeMeta, namespace and all defaults
	Kind   object.Kind
	// Declared is the object as the manifest declares it, in JSON with sorted keys, so equal content has equal bytes.
	// It has no defaults except for the namespace. Anchors and merge keys are resolved, and a Secret's stringData is in
	// data.
	Declared []byte
	// MadeOf lists the files from which the object was rendered, relative to the repository's root. It is nil for a
	// plain manifest.
	MadeOf []string
	// Encrypted lists the fields whose values are encrypted in Git, sorted by path. Unless the tree was decrypted,
	// Object and Declared have placeholders there.
	Encrypted []object.EncryptedField
	// Unverified is set if a placeholder stands for a value that Mainstay interprets, such as a port. The object has
	// then not been validated.
	Unverified bool

	Release   string            // see source.Document
	Generated map[string]string // see source.Document
	Kept      []string          // see source.Document
	Event     release.Event     // see source.Document

	BuildProblems []object.Problem // see source.Document
	MayBePulled   bool             // see source.Document

	Pos   yamltree.Position
	File  *source.File // shared by all objects of the file
	ID    Identity
	Rank  int // the index of its kind in object.Kinds
	Facts Facts

	Notes     []Note
	Admission AdmissionFacts

	valid      bool           // the object has passed decoding and validation
	candidate  *candidate     // set while the object's kind is unknown
	asCustom   *Declaration   // set for an object of a foreign tool, which may turn out to be a custom resource
	stored     *storedForm    // set for a custom object
	rules      *compiledRules // set for a CustomResourceDefinition
	Hook       *UnusedHook    // set for a skipped hook; only Pos and File are set along with it
	Conversion *Conversion    // set for a custom resource that stands for another object

	value       *yamltree.Value // see Value
	undecrypted *undecrypted    // set if the object has placeholders
}

// IsCandidate reports whether the object's kind is unknown, but a CustomResourceDefinition may define it.
func (d *Declaration) IsCandidate() bool { return d.candidate != nil }

// PodTemplate returns the template of a Pod or a workload, or nil. prefix is that of its fields in the object.
func (d *Declaration) PodTemplate() (template *corev1.PodTemplateSpec, prefix string) {
	if pod, ok := d.Object.(*corev1.Pod); ok {
		return &corev1.PodTemplateSpec{ObjectMeta: pod.ObjectMeta, Spec: pod.Spec}, ""
	}
	if workload := d.Kind.Workload; workload != nil {
		return workload.Template(d.Object), strings.TrimSuffix(workload.PodSpec, "spec")
	}
	return nil, ""
}

// WithAnnotation returns a copy of a declaration, with an annotation on the object itself.
func (d *Declaration) WithAnnotation(key, text string) *Declaration {
	changed := *d
	changed.Object = object.WithAnnotation(d.Object, key, text)
	changed.Declared = d.declaredValue().WithMetadata("annotations", key, text).AppendJSON(nil)
	return &changed
}

// WithPodAnnotation returns a copy of a declaration, with an annotation on the Pod or in its Pod template.
func (d *Declaration) WithPodAnnotation(key, text string) *Declaration {
	if _, isPod := d.Object.(*corev1.Pod); isPod {
		return d.WithAnnotation(key, text)
	}
	changed := *d
	changed.Object = d.Object.DeepCopyObject().(object.Object)
	v := d.declaredValue()
	metav1.SetMetaDataAnnotation(&d.Kind.Workload.Template(changed.Object).ObjectMeta, key, text)
	if template := v.Get("spec").Get("template"); template != nil {
		if template.Get("metadata") == nil || template.Get("metadata").Type == yamltree.Null {
			template = template.With("metadata", &yamltree.Value{Type: yamltree.Object})
		}
		v = v.With("spec", v.Get("spec").With("template", template.WithMetadata("annotations", key, text)))
	}
	changed.Declared = v.AppendJSON(nil)
	return &changed
}

// declaredValue parses Declared. Its positions are not those of any file.
func (d *Declaration) declaredValue() *yamltree.Value {
	return yamltree.ParseJSON(d.Declared, new(yamltree.Problems))[0]
}

// Object is one declared object and its location.
type Object struct {
	*Declaration
	Path string // the file's path, relative to the repository's root
	Line int    // the line on which the object begins, counted from 1

	Application *source.Application // the application that declares it, or nil
}

// Position returns the location of a field, such as spec.selector, in the manifest. If the manifest does not set the
// field, it returns the location of the innermost enclosing object. Line and column count from 1. path may differ from
// o.Path, because a patch may set the field.
func (o *Object) Position(field string) (path string, line, column int) {
	at := o.AsLocated().FieldPlace(field)
	return at.Path, at.Line, at.Column
}

// AsLocated is the reverse of Located.AsObject. In a large file, o.Pos counts from the beginning of a part.
func (o *Object) AsLocated() Located {
	return Located{Declaration: o.Declaration, Path: o.Path, LinesBefore: o.Line - o.Pos.Line}
}

// positionOf returns the position of a field in the declaration's own text, which it may parse again.
func (d *Declaration) positionOf(field string) yamltree.Position {
	for _, v := range d.File.Documents() {
		if v.Position != d.Pos {
			v = itemAt(v, d.Pos)
		}
		if v != nil {
			_, pos, _ := v.Lookup(field)
			return pos
		}
	}
	return d.Pos
}

// itemAt returns the list item that begins at pos, or nil if there is none.
func itemAt(v *yamltree.Value, pos yamltree.Position) *yamltree.Value {
	items := v.Get("items")
	if _, ok := source.ListKind(v); !ok || items == nil {
		return nil
	}
	i := slices.IndexFunc(items.Items, func(item *yamltree.Value) bool { return item.Position == pos })
	if i < 0 {
		return nil
	}
	return items.Items[i]
}

// Note is a warning of the decoder about one declaration.
type Note struct {
	Pos            yamltree.Position
	Field, Message string
	IsNotPublic    bool // it says that the object is not exposed, so it is never merged with other notes
}
