package decode

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/manifest/celrules"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// maxCustomSteps limits the work of checking all custom objects and CEL rules of a tree, and therefore also how much
// data defaults can add. See kube.Schemas.
const maxCustomSteps = 256 << 20

// schemaResult is the result of checking a candidate against one definition.
type schemaResult struct {
	definition  *object.Definition
	declaration *Declaration
	errs        field.ErrorList
	steps       int
	rules       atomic.Pointer[celrules.Response] // nil until the rules have been evaluated
}

// CustomResolver turns the candidates of one tree into custom objects.
type CustomResolver struct {
	Partial  bool              // some files of the repository are missing, and may hold definitions
	Unparsed *Unparsed         // collects what objects of undefined kinds may have been meant to declare
	Rules    *celrules.Process // evaluates CEL rules; Resolve closes it

	// The results of Resolve:
	Objects  []Located
	Problems []object.Problem
	Notes    []object.Problem

	definitions map[schema.GroupKind]*definition
	schemas     kube.Schemas
	steps       int
	stopped     bool  // the child process that evaluates CEL rules has died
	err         error // a failure that the rules did not cause
}

// definition is a CustomResourceDefinition of the tree.
type definition struct {
	Located
	kinds  []object.Kind
	usable bool // the definition and its CEL rules are valid
}

// Resolve resolves the candidates in all, and returns the other objects. It modifies all.
func (r *CustomResolver) Resolve(ctx context.Context, all []Located) ([]Located, error) {
	defer r.Rules.Close()
	r.definitions = map[schema.GroupKind]*definition{}
	names := map[[2]string]Located{}
	for _, d := range all {
		if crd, ok := d.Object.(*object.Definition); ok {
			r.checkNames(d, crd, names)
			kind := schema.GroupKind{Group: crd.Spec.Group, Kind: crd.Spec.Names.Kind}
			r.definitions[kind] = &definition{d, object.CustomKinds(crd), d.valid && r.compileRules(ctx, d, crd)}
		}
	}
	others := slices.DeleteFunc(all, func(d Located) bool {
		if d.candidate != nil {
			r.resolveObject(ctx, d)
		}
		return d.candidate != nil
	})
	return others, r.err
}

// checkNames reports a name that another definition of the same group has taken, and adds the names to taken.
func (r *CustomResolver) checkNames(d Located, crd *object.Definition, taken map[[2]string]Located) {
	n := &crd.Spec.Names
	for _, name := range append([]string{n.Kind, n.ListKind, n.Plural, n.Singular}, n.ShortNames...) {
		key := [2]string{crd.Spec.Group, name}
		first, ok := taken[key]
		if ok && name != "" && first.ID != d.ID {
			const text = "the name %s is already used by %s at %s"
			p := d.RawFieldProblem(object.CodeConflict, "spec.names", text,
				display.Shorten(name), first.Name(), first.Location())
			r.Problems = append(r.Problems, p)
			return
		}
		taken[key] = d
	}
}

func (r *CustomResolver) resolveObject(ctx context.Context, d Located) {
	gvk := d.candidate.gvk
	def := r.definitions[gvk.GroupKind()]
	if def == nil {
		r.reportUndefined(d)
		return
	}
	if !def.usable || r.steps > maxCustomSteps { // both cases have already been reported
		return
	}
	i := slices.IndexFunc(def.kinds, func(k object.Kind) bool { return k.Version == gvk.Version })
	if i < 0 {
		d.Declaration = d.withKind(object.Kind{GroupVersionKind: gvk, Namespaced: d.Object.GetNamespace() != ""})
		const text = "%s (%s) does not serve this version: %s"
		r.Problems = append(r.Problems, d.RawFieldProblem(object.CodeUnknownKind, "apiVersion", text,
			def.Title(), def.Location(), def.versionAdvice()))
		return
	}
	if d.candidate.isAddon() {
		for _, p := range d.candidate.problemsIfUndefined {
			r.Notes = append(r.Notes, d.Relocate(OnlyStored(p)))
		}
	}
	kind := def.kinds[i]
	result := d.candidate.last.Load()
	if result == nil || result.definition != kind.Definition {
		result = r.validate(d.Declaration, kind)
		d.candidate.last.Store(result)
	}
	decodeProblems := d.candidate.problemsIfDefined
	d.Declaration = result.declaration
	r.Objects = append(r.Objects, d)
	r.report(d, decodeProblems, result)
	// CEL rules assume that the object conforms to its schema.
	if def.rules != nil && len(decodeProblems)+len(result.errs) == 0 && r.steps <= maxCustomSteps {
		r.evaluateRules(ctx, d, result)
	}
	if v := kind.DefinedVersion(); v.Deprecated {
		r.Notes = append(r.Notes, d.RawFieldProblem(object.CodeDeprecated, "apiVersion",
			"is deprecated by %s (%s)", def.Title(), def.Location()))
	}
}

// report adds the problems that the decoder has found in a custom object, and its schema violations.
func (r *CustomResolver) report(d Located, decodeProblems []object.Problem, result *schemaResult) {
	for _, p := range decodeProblems {
		r.Problems = append(r.Problems, d.ProblemAt(p.Code, yamltree.PositionOf(p), p.Field, "%s", p.Message))
	}
	for _, err := range result.errs {
		r.Problems = append(r.Problems, d.schemaProblem(err))
	}
	r.addSteps(d, result.steps)
}

// addSteps counts the work of checking a custom object.
func (r *CustomResolver) addSteps(d Located, steps int) {
	r.steps += steps
	if r.steps > maxCustomSteps {
		const text = "the custom resources up to this one take too much work to check: simplify their schemas"
		r.Problems = append(r.Problems, d.ProblemAt(object.CodeLimitExceeded, d.Pos, "", text))
	}
}

// reportUndefined reports a candidate whose kind has no definition.
func (r *CustomResolver) reportUndefined(d Located) {
	version, kind := d.candidate.gvk.ToAPIVersionAndKind()
	r.Unparsed.Merge(d.candidate.unparsed)
	for _, p := range d.candidate.problemsIfUndefined {
		if d.candidate.isAddon() {
			r.Problems = append(r.Problems, d.Relocate(p))
			continue
		}
		if r.Partial && suggestKind(version, kind).Kind == "" && kindAlternatives()[kind] == "" {
			p.Code, p.Subject = object.CodeSkipped, ""
			p.Message = "is not checked, because its CustomResourceDefinition is not among these files"
			r.Notes = append(r.Notes, d.Relocate(p))
			continue
		}
		if suggestion := r.suggestKind(d.candidate.gvk); suggestion != "" {
			p.Code, p.Subject = object.CodeUnknownKind, ""
			p.Message = "has no CustomResourceDefinition: did you mean " + suggestion + "?"
		}
		r.Problems = append(r.Problems, d.Relocate(p))
	}
}

// suggestKind returns the defined kind of the same group that is closest to an undefined kind, or "".
func (r *CustomResolver) suggestKind(gvk schema.GroupVersionKind) string {
	const maxProblems = 100 // each search compares all definitions, so stop suggesting after this many
	if len(r.Problems) > maxProblems {
		return ""
	}
	var kinds []string
	for kind := range r.definitions {
		if kind.Group == gvk.Group {
			kinds = append(kinds, kind.Kind)
		}
	}
	slices.Sort(kinds)
	return display.Shorten(display.Closest(gvk.Kind, kinds))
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

// withKind returns a copy of a candidate's declaration with its kind and identity.
func (d *Declaration) withKind(kind object.Kind) *Declaration {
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
	out.ID = Identity{Kind: kind.GroupKind().String(), Namespace: obj.Namespace, Name: obj.Name}
	out.Rank = len(kindRanks())
	return &out
}

// validate completes a candidate and validates it against its schema.
func (r *CustomResolver) validate(d *Declaration, kind object.Kind) *schemaResult {
	result := &schemaResult{definition: kind.Definition, declaration: d.withKind(kind)}
	if len(d.candidate.problemsIfDefined) > 0 { // its fields may not be valid JSON
		result.declaration.Unverified = false // these problems are certain
		return result
	}
	obj := result.declaration.Object.(*object.Custom)
	result.errs, result.steps = r.schemas.Complete(kind, obj)
	result.declaration.stored = storedFormOf(obj)
	if size := len(result.declaration.stored.declared); size > limits.ObjectBytes && len(result.errs) == 0 {
		text := fmt.Sprintf("is %d bytes with its defaults; the limit for an object is %d", size, limits.ObjectBytes)
		result.errs = append(result.errs, field.Forbidden(nil, text))
	}
	return result
}

// schemaProblem returns the problem for an error of kube.Schemas.
func (d Located) schemaProblem(err *field.Error) object.Problem {
	shown := celrules.FieldPath(err.Field)
	fieldPath := shown
	code, _ := kube.Classify("", err)
	if unknown, ok := err.BadValue.(kube.UnknownField); ok {
		fieldPath += "[" + unknown.Name + "]"
		code = object.CodeUnknownField
	}
	p := d.RawFieldProblem(code, fieldPath, "%s", kube.Message("", err))
	p.Field = display.Printable(shown)
	return p
}
