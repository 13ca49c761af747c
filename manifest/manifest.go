// Package manifest holds what the later stages of the loader share: the objects of a tree, and the report on them.
// The stages are the packages source, decode, resolve and check, and package load runs them. Start at Compilation, and
// at DESIGN.md.
package manifest

import (
	"iter"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// Compilation is the work on the objects of one tree. Package resolve completes the Objects, and the checks then only
// add to the Report.
type Compilation struct {
	Objects
	Report
}

// Objects are the objects of a tree, with their indexes.
type Objects struct {
	All    []decode.Located // those of built-in kinds
	Custom []decode.Located
	// Generated are deployed too, but no check applies to their fields, since no user has written these.
	Generated []decode.Located
	// DroppedBuilds are the ImageBuilds that cannot work, and whose images are pulled instead.
	DroppedBuilds []decode.Located
	// Unparsed holds what may be declared in the parts of the tree that could not be read.
	Unparsed decode.Unparsed
	Defined  map[schema.GroupKind]bool // the kinds that have a CustomResourceDefinition

	ByID     map[decode.Identity]decode.Located
	Cluster  *decode.Located    // nil if the tree has none
	Settings object.ClusterSpec // those of the Cluster
	// Created holds the Secrets that a controller creates from another object.
	Created map[decode.Identity]CreatedSecret
	// SkippedOwner names the skipped component or database that an undeclared object would come with, or returns "".
	// It may be nil.
	SkippedOwner func(decode.Identity) string
}

// Advice returns what to do about a reference to an undeclared object: usual, unless it has a skipped owner.
func (o *Objects) Advice(missing decode.Identity, usual string) string {
	if o.SkippedOwner == nil {
		return usual
	}
	if owner := o.SkippedOwner(missing); owner != "" {
		return "it comes with " + owner + ", which is skipped; replace that, or add this object to spec.skip"
	}
	return usual
}

// CreatedSecret is a Secret that no file declares.
type CreatedSecret struct {
	By            decode.Located
	IsCertificate bool
	Keys          []string
	HasOtherKeys  bool // Keys is incomplete
	// WhyUnusable says what the Secret is instead of what a reference needs. It returns "" if the reference is valid.
	WhyUnusable func(decode.Reference) string
}

// Everything returns all objects that are deployed. The result may share its memory with All.
func (o *Objects) Everything() []decode.Located {
	if len(o.Custom) == 0 && len(o.Generated) == 0 {
		return slices.Clip(o.All)
	}
	return slices.Concat(o.All, o.Custom, o.Generated)
}

// IsDeclared reports whether the tree declares an object.
func (o *Objects) IsDeclared(id decode.Identity) bool { return o.ByID[id].Declaration != nil }

// IsMissing reports whether it is certain that the tree does not declare an object.
func (o *Objects) IsMissing(id decode.Identity) bool {
	return !o.IsDeclared(id) && !o.Unparsed.MayDeclare(id.Kind, id.Name)
}

// IsCreated reports whether a controller creates a Secret.
func (o *Objects) IsCreated(id decode.Identity) bool { return o.Created[id].By.Declaration != nil }

// IsFetched reports whether a controller creates a Secret that may hold anything, and not just a certificate.
func (o *Objects) IsFetched(id decode.Identity) bool {
	return o.IsCreated(id) && !o.Created[id].IsCertificate
}

// IngressClasses returns the declared classes.
func (o *Objects) IngressClasses() (classes []*networkingv1.IngressClass) {
	for _, class := range OfType[*networkingv1.IngressClass](o.All) {
		classes = append(classes, class)
	}
	return classes
}

// OfType yields the declarations whose object has the type T, and that object.
func OfType[T object.Object](all []decode.Located) iter.Seq2[decode.Located, T] {
	return func(yield func(decode.Located, T) bool) {
		for _, d := range all {
			if obj, ok := d.Object.(T); ok && !yield(d, obj) {
				return
			}
		}
	}
}

// Find returns a declared object, or nil. T must be the type of its kind.
func Find[T object.Object](o *Objects, id decode.Identity) (found T) {
	if d, ok := o.ByID[id]; ok {
		found, _ = d.Object.(T)
	}
	return found
}

// SecretID returns the identity of a Secret.
func SecretID(namespace, name string) decode.Identity {
	return decode.Identity{Kind: "Secret", Namespace: namespace, Name: name}
}
