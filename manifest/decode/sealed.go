package decode

import (
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/sealed"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Sealed is a SealedSecret, decoded as a Secret. It is also decoded as a custom resource, and package check picks one.
type Sealed struct {
	*sealed.Secret
	declaration *Declaration // nil if there are problems
	problems    []object.Problem
}

// declareSealed reads a SealedSecret.
func (d *Decoder) declareSealed(v *yamltree.Value) {
	if d.placeholders.SizeIn(v) > 0 {
		d.Problems.FailFile(object.CodeInvalidManifest, v.Position,
			"a SealedSecret cannot also have values that are encrypted with SOPS: move it to a plain file")
		return
	}
	d.decodeCustom(v)
	converted := Decoder{file: d.file, madeOf: d.madeOf}
	manifest, secret := sealed.Convert(v, &converted.Problems)
	if len(converted.Problems.List) == 0 {
		converted.placeholders = secret.Placeholders
		converted.declare(manifest)
	}
	s := &Sealed{Secret: secret, problems: converted.Problems.Finish()}
	if len(s.problems) == 0 {
		s.declaration = &converted.declarations[0]
		if secret.Values() > 0 { // plain text in spec.template.data is intentional
			s.declaration.Facts.PlainValue = yamltree.Position{}
		}
	}
	d.declarations[len(d.declarations)-1].Sealed = s
}

// AsSecret returns the Secret that a SealedSecret becomes, or else the problems. If values is nil, the Secret has
// placeholders.
func (d Located) AsSecret(values encrypted.Plaintexts) (Located, []object.Problem) {
	secret, problems := d, d.Sealed.problems
	secret.Declaration = d.Sealed.declaration
	if values != nil && len(problems) == 0 {
		secret.Declaration = new(*secret.Declaration)
		problems = secret.decrypt(values)
	}
	var located []object.Problem
	for _, p := range problems {
		if p.Path == "" {
			p = d.Relocate(p)
		}
		if !strings.HasPrefix(p.Object, "Secret") {
			p.Object = d.SealedTitle()
		}
		located = append(located, p)
	}
	return secret, located
}

// SealedTitle is like Title, for a SealedSecret.
func (d Located) SealedTitle() string {
	return sealed.Kind + " " + d.withKind(object.Kind{Namespaced: true}).ID.String()
}
