package load

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/object/kube"
)

// maxCustomSteps limits the work of checking all custom objects and CEL rules of a tree, and with it what defaults can
// add. See kube.Schemas.
const maxCustomSteps = 256 << 20

// resolved is the result of checking a candidate against one definition.
type resolved struct {
	definition  *object.Definition
	declaration *declaration
	errs        field.ErrorList
	steps       int
	rules       atomic.Pointer[ruleAnswer] // nil until the rules have been evaluated
}

// resolver turns the candidates of a tree into custom objects.
type resolver struct {
	definitions map[schema.GroupKind]*definition
	schemas     kube.Schemas
	steps       int
	partial     bool // some files of the repository are missing, and may hold definitions
	missed      *unread
	rules       *ruleProcess
	stopped     bool // that process has died

	objects  []located
	problems []object.Problem
	notes    []object.Problem
	err      error // a failure that the rules did not cause
}

// definition is a CustomResourceDefinition of the tree.
type definition struct {
	located
	kinds  []object.Kind
	usable bool // it is valid, and so are its rules
}

// resolveCustom removes the candidates from all, and resolves them.
func (r *resolver) resolveCustom(ctx context.Context, all []located) []located {
	defer r.rules.close()
	r.definitions = map[schema.GroupKind]*definition{}
	names := map[[2]string]located{}
	for _, d := range all {
		if crd, ok := d.Object.(*object.Definition); ok {
			r.checkNames(d, crd, names)
			kind := schema.GroupKind{Group: crd.Spec.Group, Kind: crd.Spec.Names.Kind}
			r.definitions[kind] = &definition{d, object.CustomKinds(crd), d.valid && r.compileRules(ctx, d, crd)}
		}
		r.notes = append(r.notes, webhookNotes(d)...)
		r.notes = append(r.notes, definitionNotes(d)...)
	}
	return slices.DeleteFunc(all, func(d located) bool {
		if d.candidate != nil {
			r.resolve(ctx, d)
		}
		return d.candidate != nil
	})
}

// checkNames reports a name that another definition of the same group has taken, and adds the names to taken.
func (r *resolver) checkNames(d located, crd *object.Definition, taken map[[2]string]located) {
	n := &crd.Spec.Names
	for _, name := range append([]string{n.Kind, n.ListKind, n.Plural, n.Singular}, n.ShortNames...) {
		key := [2]string{crd.Spec.Group, name}
		first, ok := taken[key]
		if ok && name != "" && first.id != d.id {
			const text = "the name %s is already used by %s at %s"
			p := d.problemAt("spec.names", text, object.Shorten(name), first.title(), first.place())
			r.problems = append(r.problems, p)
			return
		}
		taken[key] = d
	}
}

func (r *resolver) resolve(ctx context.Context, d located) {
	gvk := d.candidate.gvk
	def := r.definitions[gvk.GroupKind()]
	if def == nil {
		r.undefined(d)
		return
	}
	if !def.usable || r.steps > maxCustomSteps { // either has been reported
		return
	}
	i := slices.IndexFunc(def.kinds, func(k object.Kind) bool { return k.Version == gvk.Version })
	if i < 0 {
		d.declaration = d.as(object.Kind{GroupVersionKind: gvk, Namespaced: d.Object.GetNamespace() != ""})
		const text = "%s (%s) does not serve this version: %s"
		r.problems = append(r.problems, d.problemAt("apiVersion", text, def.title(), def.place(), def.versionAdvice()))
		return
	}
	kind := def.kinds[i]
	result := d.candidate.last.Load()
	if result == nil || result.definition != kind.Definition {
		result = r.check(d.declaration, kind)
		d.candidate.last.Store(result)
	}
	wrong := d.candidate.defined.list
	d.declaration = result.declaration
	r.objects = append(r.objects, d)
	r.report(d, wrong, result)
	if def.rules != nil && len(wrong)+len(result.errs) == 0 && r.steps <= maxCustomSteps { // rules rely on the types
		r.evaluateRules(ctx, d, result)
	}
	if v := kind.DefinedVersion(); v.Deprecated {
		r.notes = append(r.notes, d.problemAt("apiVersion", "is deprecated by %s (%s)", def.title(), def.place()))
	}
}

// report adds the problems that the reader has found in a custom object, and those of its schema.
func (r *resolver) report(d located, wrong []object.Problem, result *resolved) {
	for _, p := range wrong {
		r.problems = append(r.problems, d.problem(position{p.Line, p.Column}, p.Field, "%s", p.Message))
	}
	for _, err := range result.errs {
		r.problems = append(r.problems, d.schemaProblem(err))
	}
	r.spend(d, result.steps)
}

// spend counts the work of checking a custom object.
func (r *resolver) spend(d located, steps int) {
	if r.steps += steps; r.steps > maxCustomSteps {
		const text = "the custom resources up to this one take too much work to check: simplify their schemas"
		r.problems = append(r.problems, d.problem(d.at, "", text))
	}
}

// undefined reports a candidate whose kind has no definition.
func (r *resolver) undefined(d located) {
	found, kind := &d.candidate.undefined, d.candidate.gvk.Kind
	r.missed.merge(found.unread)
	for _, p := range found.list {
		path, at := d.where(position{p.Line, p.Column})
		p.Path, p.Line, p.Column = path, at.line, at.col
		if r.partial && meantKind(kind).Kind == "" && instead()[kind] == "" {
			p.Message = "is not checked, because its CustomResourceDefinition is not among these files"
			r.notes = append(r.notes, p)
			continue
		}
		if meant := r.meantKind(d.candidate.gvk); meant != "" {
			p.Message = "has no CustomResourceDefinition: did you mean " + meant + "?"
		}
		r.problems = append(r.problems, p)
	}
}

// meantKind returns the defined kind of the same group that an undefined one resembles, or "".
func (r *resolver) meantKind(gvk schema.GroupVersionKind) string {
	const enough = 100 // problems; each search compares all definitions
	if len(r.problems) > enough {
		return ""
	}
	var kinds []string
	for kind := range r.definitions {
		if kind.Group == gvk.Group {
			kinds = append(kinds, kind.Kind)
		}
	}
	slices.Sort(kinds)
	return object.Shorten(object.Closest(gvk.Kind, kinds))
}

func (def *definition) versionAdvice() string {
	var versions []string
	for _, k := range def.kinds {
		versions = append(versions, k.GroupVersion().String())
	}
	if len(versions) == 0 {
		return "set served: true in its storage version"
	}
	return "want " + strings.Join(versions, " or ")
}

// as returns a copy of a candidate's declaration with its kind and identity.
func (d *declaration) as(kind object.Kind) *declaration {
	obj := *d.Object.(*object.Custom)
	obj.Resource = kind.Resource
	switch {
	case kind.Namespaced && obj.Namespace == "":
		obj.Namespace = corev1.NamespaceDefault
	case !kind.Namespaced:
		obj.Namespace = ""
	}
	out := *d
	out.candidate = nil
	out.Object, out.Kind = &obj, kind
	out.id = identity{kind: kind.GroupKind().String(), namespace: obj.Namespace, name: obj.Name}
	out.rank = len(ranks())
	return &out
}

// check completes a candidate and validates it against its schema.
func (r *resolver) check(d *declaration, kind object.Kind) *resolved {
	result := &resolved{definition: kind.Definition, declaration: d.as(kind)}
	if len(d.candidate.defined.list) > 0 { // its fields may not be valid JSON
		return result
	}
	obj := result.declaration.Object.(*object.Custom)
	result.errs, result.steps = r.schemas.Complete(kind, obj)
	// kustomize gives a namespace to every kind that it does not know.
	if !kind.Namespaced && d.Object.GetNamespace() != "" && d.MadeOf == nil {
		at := field.NewPath("metadata", "namespace")
		result.errs = append(result.errs, field.Forbidden(at, "objects of this kind have no namespace: remove it"))
	}
	result.declaration.stored = storedFormOf(obj)
	if size := len(result.declaration.stored.declared); size > maxObjectBytes && len(result.errs) == 0 {
		text := fmt.Sprintf("has %d bytes with its defaults; an object may have %d at most", size, maxObjectBytes)
		result.errs = append(result.errs, field.Forbidden(nil, text))
	}
	return result
}

// problemAt returns a problem at the place of a field.
func (d located) problemAt(field, format string, args ...any) object.Problem {
	p := d.problem(d.at, field, format, args...)
	o := Object{d.declaration, p.Path, p.Line}
	p.Path, p.Line, p.Column = o.Position(field)
	return p
}

// schemaProblem returns the problem for an error of kube.Schemas.
func (d located) schemaProblem(err *field.Error) object.Problem {
	shown := shownPath(err.Field)
	at := shown
	if unknown, ok := err.BadValue.(kube.UnknownField); ok {
		at += "[" + unknown.Name + "]"
	}
	p := d.problemAt(at, "%s", kube.Message("", err))
	p.Field = object.Printable(shown)
	return p
}

// checkCustom reports custom objects that are declared twice, or in a namespace that is not declared.
func (c *cross) checkCustom(objects []located, missed *unread) {
	for _, d := range objects {
		c.duplicate(d)
		c.namespace(d, missed)
	}
}
