package flux

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

type valuesReference struct {
	Kind       string `json:"kind"`
	Name       string `json:"name"`
	ValuesKey  string `json:"valuesKey"`
	TargetPath string `json:"targetPath"`
	Optional   bool   `json:"optional"`
	Literal    bool   `json:"literal"`
}

// data returns the ConfigMap or Secret that a field refers to, or nil. It reports a missing one unless it is optional.
func (e *expansion) data(r *source.Report, field string, ref reference) *source.Object {
	if !require(r, field+".name") {
		return nil
	}
	if ref.Kind != "ConfigMap" && ref.Kind != "Secret" {
		r.Addf(object.CodeInvalidValue, field+".kind", "must be ConfigMap or Secret")
		return nil
	}
	id := source.ID{Kind: ref.Kind, Namespace: r.Object.Namespace, Name: ref.Name}
	if o := e.scope.Find(id); o != nil {
		return o
	}
	const create = "declare it with `mainstay secret create`"
	switch creator := e.creatorOf(id); {
	case creator != nil:
		const text = "is created by %s only after the commit is active, but is needed to read the commit: "
		undeclared(r, field, id, fmt.Sprintf(text, creator.ID)+create)
	case r.IsSet(field + ".optional"):
	case id.Kind == "Secret":
		undeclared(r, field, id, "is not declared in the repository: "+create)
	default:
		undeclared(r, field, id, "is not declared in the repository: add it, or set optional: true")
	}
	return nil
}

// creatorOf returns the ExternalSecret that creates a Secret, or nil.
func (e *expansion) creatorOf(id source.ID) *source.Object {
	if id.Kind != "Secret" {
		return nil
	}
	for _, o := range e.scope.All("external-secrets.io", "ExternalSecret") {
		if o.Namespace == id.Namespace && cmp.Or(textAt(o.Value, "spec.target.name"), o.Name) == id.Name {
			return o
		}
	}
	return nil
}

const parsedSecret = "the chart would get another value than the secret one, which is parsed like `helm --set`: " +
	"add literal: true, and write the value without extra quotes or escapes"

// addValues adds the layers of valuesFrom in order, then the inline values. A targetPath overrides inline values too.
func (e *expansion) addValues(r *source.Report, release *helm.Release, spec releaseSpec) {
	var overrides []helm.Values
	for i, ref := range spec.ValuesFrom {
		field := fmt.Sprintf("spec.valuesFrom[%d]", i)
		o := e.data(r, field, reference{Kind: ref.Kind, Name: ref.Name})
		if o == nil {
			continue
		}
		key := cmp.Or(ref.ValuesKey, "values.yaml")
		text, ok := o.Data[key]
		_, isHidden := o.Placeholders[strings.TrimSpace(text)]
		switch {
		case !ok && ref.Optional:
		case !ok:
			r.Addf(object.CodeInvalidReference, field, "%s has no key %q: add it, or correct valuesKey", o.ID, key)
		case ref.TargetPath != "":
			layer := setLayer(o, key, ref)
			if o.IsSecret(key) && !ref.Literal && (layer.AsString || helm.IsAlteredBySet(text)) {
				e.app.Problems = append(e.app.Problems, r.Object.AlteredSecret(field, parsedSecret))
			}
			release.Values = append(release.Values, layer)
			if _, _, ok := r.Object.Value.Lookup("spec.values." + ref.TargetPath); ok {
				overrides = append(overrides, layer)
			}
		case isHidden:
			release.Hidden += text
		default:
			release.Values = append(release.Values, parseLayer(r, o, key)...)
		}
	}
	if spec.Values != nil && spec.Values.Type != yamltree.Object {
		r.Addf(object.CodeInvalidValue, "spec.values", "must be an object, not %s", spec.Values.Type)
	} else if spec.Values != nil {
		release.Values = append(release.Values, helm.Values{Fragment: r.Object.With(spec.Values)})
	}
	release.Values = append(release.Values, overrides...)
}

// entry returns a Fragment whose positions are those in the text of an entry of a ConfigMap or a Secret.
func entry(o *source.Object, key string) source.Fragment {
	v := cmp.Or(o.Value.Get("stringData").Get(key), o.Value.Get("data").Get(key), o.Value)
	isBlock := v.Text == o.Data[key] && strings.Contains(v.Text, "\n")
	locate, start := o.Locate, v.Position
	f := o.With(nil)
	f.Locate = func(pos yamltree.Position) source.Place {
		place := locate(start)
		switch {
		case place.Line <= 1 && place.Column <= 1: // a whole file, from a generator
			place.Position = pos
		case isBlock:
			place.Position = yamltree.Position{Line: place.Line + pos.Line}
		}
		return place
	}
	return f
}

func setLayer(o *source.Object, key string, ref valuesReference) helm.Values {
	layer := helm.Values{Fragment: entry(o, key), Set: ref.TargetPath, Text: o.Data[key], Literal: ref.Literal}
	layer.Locate = source.Fixed(layer.Locate(yamltree.Start())).Locate
	for _, quote := range []string{`'`, `"`} {
		if !ref.Literal && strings.HasPrefix(layer.Text, quote) && strings.HasSuffix(layer.Text, quote) {
			layer.Text, layer.AsString = strings.Trim(layer.Text, `'"`), true
		}
	}
	return layer
}

// parseLayer returns the values in an entry, if it has any.
func parseLayer(r *source.Report, o *source.Object, key string) []helm.Values {
	f := entry(o, key)
	var p yamltree.Problems
	var documents []*yamltree.Value
	if text, ok := yamltree.CheckText([]byte(o.Data[key]), &p); ok {
		documents = yamltree.ParseYAML(text, &p)
	}
	if len(documents) > 0 && documents[0].Type != yamltree.Object {
		p.Addf(object.CodeInvalidValue, documents[0].Position,
			"must hold an object of values: to set a single value, add targetPath to valuesFrom")
	}
	for _, problem := range p.List {
		problem = f.Locate(yamltree.PositionOf(problem)).Move(problem)
		problem.Object = o.ID.String()
		r.Problems = append(r.Problems, problem)
	}
	if len(documents) == 0 {
		return nil
	}
	return []helm.Values{{Fragment: f.With(documents[0])}}
}
