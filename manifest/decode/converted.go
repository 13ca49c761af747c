package decode

import (
	"cmp"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Conversion is the object that a custom resource stands for, such as the Secret of a SealedSecret.
type Conversion struct {
	Value        *yamltree.Value // only usable if there are no problems
	Placeholders encrypted.Placeholders
	IsEncrypted  bool // its plain values are intentional
	Data         any  // what the addon needs to find the real values

	declaration *Declaration // nil if there are problems
	problems    []object.Problem
}

// declareConverted reads v and returns true if an addon converts it. It is decoded both as the other object and as a
// custom resource, and the addon picks one when it knows all objects.
func (d *Decoder) declareConverted(a Addon, v *yamltree.Value) bool {
	var problems yamltree.Problems
	c := a.Convert(v, &problems)
	if c == nil {
		return false
	}
	if d.placeholders.SizeIn(v) > 0 {
		d.Problems.FailFile(object.CodeInvalidManifest, v.Position,
			"a %s cannot also have values that are encrypted with SOPS: move it to a plain file", source.KindOf(v).Kind)
		return true
	}
	converted := Decoder{Addons: d.Addons, file: d.file, madeOf: d.madeOf}
	converted.Problems, converted.placeholders = problems, c.Placeholders
	if len(problems.List) == 0 {
		converted.declare(c.Value)
	}
	c.Value, c.problems = nil, converted.Problems.Finish()
	if len(c.problems) == 0 {
		c.declaration = &converted.declarations[0]
		if c.IsEncrypted {
			c.declaration.Facts.PlainValue = yamltree.Position{}
		}
	}
	d.decodeCustom(v)
	d.declarations[len(d.declarations)-1].Conversion = c
	return true
}

// Converted returns the object that d stands for, with placeholders. It returns nil if there is none.
func (d *Declaration) Converted() *Declaration {
	if d.Conversion == nil {
		return nil
	}
	return d.Conversion.declaration
}

// Convert returns the object that d stands for, or else the problems. If values is nil, it has placeholders.
func (d Located) Convert(values encrypted.Plaintexts) (Located, []object.Problem) {
	converted, problems := d, d.Conversion.problems
	converted.Declaration = d.Conversion.declaration
	if values != nil && len(problems) == 0 {
		converted.Declaration = new(*converted.Declaration)
		problems = converted.decrypt(values)
	}
	var located []object.Problem
	for _, p := range problems {
		if p.Path == "" {
			p = d.Relocate(p)
		}
		p.Object = cmp.Or(p.Object, d.CandidateTitle())
		located = append(located, p)
	}
	return converted, located
}

// CandidateTitle is like Title, for a candidate of a namespaced kind.
func (d *Declaration) CandidateTitle() string {
	h := d.Header()
	return h.Kind + " " + Identity{Namespace: h.Namespace, Name: h.Name}.String()
}
