package decode

import (
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Addon adapts single documents for a foreign tool. Most tools need none: object.Kind.Addon describes their kinds.
// Each function may be nil, and must not modify v.
type Addon struct {
	// Trim returns a document of any kind without the fields that the tool's own commands add.
	Trim func(v *yamltree.Value) *yamltree.Value
	// Adapt returns an object of any tool's kind in the form that Mainstay's type expects.
	Adapt func(v *yamltree.Value) *yamltree.Value
	// Convert returns nil unless v stands for an object of another kind.
	Convert func(v *yamltree.Value, problems *yamltree.Problems) *Conversion
}

// AsCustom returns the declaration of a foreign tool's object as a custom resource, or nil if it cannot be one.
func (d *Declaration) AsCustom() *Declaration { return d.asCustom }

// declareAddon declares an object of a foreign tool as a built-in one that can still become a custom resource. If it
// has problems, it is declared as a candidate instead.
func (d *Decoder) declareAddon(kind object.Kind, v *yamltree.Value) {
	current := v.With("apiVersion", yamltree.NewString(kind.GroupVersion().String(), v.Get("apiVersion").Position))
	for _, a := range d.Addons {
		if a.Adapt != nil {
			current = a.Adapt(current)
		}
	}
	if d.isDecrypting || d.placeholders.SizeIn(v) > 0 { // it must get the same kind with and without the key
		d.declareBuiltIn(current)
		return
	}
	trial := *d
	trial.Problems, trial.declarations = yamltree.Problems{}, nil
	trial.unparsed = Unparsed{}
	trial.declareBuiltIn(current)
	d.decodeCustom(v)
	last := &d.declarations[len(d.declarations)-1]
	last.candidate.problemsIfUndefined = trial.Problems.List
	last.candidate.unparsed.Add(kind.Kind, yamltree.StringOf(v.Get("metadata").Get("name")))
	if name := secretNameOf(kind, v); name != "" {
		last.candidate.unparsed.Add("Secret", name)
	}
	if len(trial.Problems.List) == 0 {
		custom := *last
		*last = trial.declarations[0]
		last.asCustom = &custom
	}
}

// secretNameOf returns the name of the Secret that an object of a foreign tool creates, or "".
func secretNameOf(kind object.Kind, v *yamltree.Value) string {
	for _, path := range kind.Addon.SecretName {
		if name, _, found := v.Lookup(path); found && yamltree.StringOf(name) != "" {
			return name.Text
		}
	}
	return ""
}

// withoutOtherFields removes the fields of a foreign tool that are ignored, or rejected as unsupported. Mainstay's
// types lack them, so they would be reported as misspelled.
func withoutOtherFields(
	kind object.Kind, v *yamltree.Value, rejected field.ErrorList, ignored map[string]bool,
) *yamltree.Value {
	if kind.Addon == nil {
		return v
	}
	paths := map[string]bool{}
	for _, err := range rejected {
		name := err.Field[strings.LastIndexByte(err.Field, '.')+1:]
		paths[err.Field] = slices.Contains(kind.Addon.OtherFields, name)
	}
	maps.Copy(paths, ignored)
	return v.Without(paths, "")
}

// isAddon reports whether the kind is built in, although a repository may define it.
func (c *candidate) isAddon() bool {
	_, ok := object.AddonKind(c.gvk)
	return ok
}

// OnlyStored turns the problem of a foreign tool's object into the note on why it is a custom resource.
func OnlyStored(p object.Problem) object.Problem {
	p.Message += "; until then, the object is only stored"
	return p
}
