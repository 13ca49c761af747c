package flux

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/fluxcd/pkg/envsubst"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

type postBuild struct {
	SubstituteStrategy string            `json:"substituteStrategy"`
	Substitute         map[string]string `json:"substitute"`
	SubstituteFrom     []struct {
		Kind     string `json:"kind"`
		Name     string `json:"name"`
		Optional bool   `json:"optional"`
	} `json:"substituteFrom"`
}

// variables are those of a Kustomization's postBuild.
type variables struct {
	owner        source.ID
	values       map[string]string
	secrets      map[string]secretVariable // by name
	placeholders encrypted.Placeholders
}

var variableName = regexp.MustCompile(`^[_A-Za-z]\w*$`)

// variables returns nil if nothing is to be substituted.
func (e *expansion) variables(r *source.Report, spec *postBuild) *variables {
	if spec == nil {
		return nil
	}
	v := &variables{
		owner:        e.app.ID,
		values:       map[string]string{},
		secrets:      map[string]secretVariable{},
		placeholders: encrypted.Placeholders{},
	}
	add := func(field string, values map[string]string, from *source.Object) {
		maps.Copy(v.placeholders, from.Placeholders)
		isValid := true
		for name, value := range values {
			isValid = isValid && variableName.MatchString(name)
			v.values[name] = strings.ReplaceAll(value, "\n", "")
			delete(v.secrets, name)
			if from.IsSecret(name) {
				v.secrets[name] = secretVariable{from: from.ID, value: strings.TrimRight(value, "\n")}
			}
		}
		if !isValid {
			r.Addf(object.CodeInvalidValue, field, "has a key that is not a variable's name: "+
				"use only letters, digits and _, and do not begin with a digit")
		}
	}
	for i, from := range spec.SubstituteFrom {
		field := fmt.Sprintf("spec.postBuild.substituteFrom[%d]", i)
		if o := e.data(r, field, reference{Kind: from.Kind, Name: from.Name}); o != nil {
			add(field, o.Data, o)
		}
	}
	add("spec.postBuild.substitute", spec.Substitute, r.Object)
	if !slices.Contains([]string{"", "WithVariables", "Always"}, spec.SubstituteStrategy) {
		r.Addf(object.CodeInvalidValue, "spec.postBuild.substituteStrategy", "must be WithVariables or Always")
	}
	if len(v.values) == 0 && spec.SubstituteStrategy != "Always" {
		return nil
	}
	return v
}

// apply returns a unit whose documents have the variables substituted. v may be nil.
func (v *variables) apply(unit source.Unit, scope *source.Scope) source.Unit {
	if v == nil {
		return unit
	}
	text := fmt.Appendf(nil, "postBuild %q %q", v.owner, v.values)
	if len(v.secrets) > 0 {
		text = fmt.Appendf(text, " %v", v.secrets)
	}
	return substituted{source.Transform(decrypted{unit, scope.Decrypt, v}, filetree.ContentID(text), v.substitute)}
}

// substituted reports each missing variable only once.
type substituted struct{ source.Unit }

func (s substituted) Render(
	ctx context.Context, p *yamltree.Problems, emit func(source.Document),
) (source.Output, error) {
	out, err := s.Unit.Render(ctx, p, emit)
	seen := map[string]bool{}
	out.Problems = slices.DeleteFunc(out.Problems, func(p object.Problem) bool {
		repeated := seen[p.Subject]
		seen[p.Subject] = p.Subject != ""
		return repeated
	})
	return out, err
}

// decrypted fills in the values of SOPS files, because Flux also substitutes variables in those. It reports the secret
// values that the substitution would alter.
type decrypted struct {
	source.Unit
	decrypt   func(*encrypted.File) encrypted.Plaintexts // see source.Scope.Decrypt
	variables *variables
}

func (d decrypted) Render(
	ctx context.Context, p *yamltree.Problems, emit func(source.Document),
) (source.Output, error) {
	var documents []source.Document
	out, err := d.Unit.Render(ctx, p, func(doc source.Document) { documents = append(documents, doc) })
	out.NeedsPlaintext = out.NeedsPlaintext || len(out.Encrypted) > 0
	placeholders, values := encrypted.Placeholders{}, encrypted.Plaintexts{}
	for _, file := range out.Encrypted {
		if d.decrypt != nil {
			maps.Copy(placeholders, file.Placeholders)
			maps.Copy(values, d.decrypt(file.File))
		}
	}
	for _, doc := range documents {
		written := doc.Value
		if len(values) > 0 {
			doc.Value = placeholders.Fill(doc.Value, values, p)
		}
		d.variables.checkSecrets(doc, written, p)
		emit(doc)
	}
	return out, err
}

const substituteSwitch = "kustomize.toolkit.fluxcd.io/substitute"

// isExempt reports whether the variables of a document are left as they are.
func isExempt(v *yamltree.Value) bool {
	for _, field := range []string{"labels", "annotations"} {
		if yamltree.StringOf(v.Get("metadata").Get(field).Get(substituteSwitch)) == "disabled" {
			return true
		}
	}
	// The descriptions in Flux's own definitions have ${var} as an example.
	group := yamltree.StringOf(v.Get("spec").Get("group"))
	return yamltree.StringOf(v.Get("kind")) == "CustomResourceDefinition" && source.IsToolKind(group, "")
}

func (v *variables) substitute(doc source.Document) (source.Document, []object.Problem) {
	if isExempt(doc.Value) {
		return doc, nil
	}
	s := substitution{variables: v, file: doc.File}
	s.checkName(doc.Value)
	doc.Value = s.value(doc.Value)
	if _, inKey := v.placeholders.FirstKeyIn(doc.Value); inKey || v.placeholders.SizeIn(doc.Value) > 0 {
		all := maps.Clone(v.placeholders)
		maps.Copy(all, doc.Placeholders)
		doc.Placeholders = all
	}
	return doc, s.problems
}

// substitution substitutes the variables of one document.
type substitution struct {
	*variables
	file     *source.File
	added    int // bytes of values
	problems []object.Problem
}

func hasVariable(text string) bool {
	return strings.Contains(text, "${") || strings.Contains(text, "$$")
}

func (s *substitution) value(v *yamltree.Value) *yamltree.Value {
	if len(v.Items) == 0 {
		if hasVariable(v.Text) {
			return s.text(v)
		}
		return v
	}
	v = mapItems(v, s.value)
	for i, key := range v.Keys {
		if !hasVariable(key.Name) {
			continue
		}
		name := s.text(yamltree.NewString(key.Name, key.Position)).Text
		if name == "" || name != key.Name && v.Get(name) != nil {
			s.fail(object.CodeInvalidValue, key.Position, "becomes an empty or a duplicate key: change its variable")
		}
		v.Keys[i].Name = name
	}
	return v
}

// text substitutes the variables of a string as Flux does: in YAML that is written anew, and parsed again. So the
// author's quotes are lost, and the result may be of any type.
func (s *substitution) text(v *yamltree.Value) *yamltree.Value {
	const escape = "write $${ for a literal ${, or annotate the object with " + substituteSwitch + ": disabled"
	written, err := yaml.Marshal(map[string]string{"v": v.Text})
	if err != nil || !isBounded(v.Text) {
		s.fail(object.CodeLimitExceeded, v.Position, "has too many variables or replacements: "+escape)
		return v
	}
	var missing string
	text, err := envsubst.Eval(string(written), func(name string) (string, bool) {
		value, ok := s.values[name]
		if !ok {
			missing = name // the last one, since an unset variable without a default ends the evaluation
		}
		s.added += len(value)
		if s.added > limits.ObjectBytes || len(value) > maxReplaced && hasReplaceAll(v.Text) {
			s.added = limits.ObjectBytes + 1
			return "", true
		}
		return value, ok
	})
	switch {
	case s.added > limits.ObjectBytes:
		s.fail(object.CodeLimitExceeded, v.Position, "grows too much when its variables are substituted")
	case err != nil && missing != "":
		const text = "variable %s is not set: add it to the postBuild of %s, give it a default as in ${%[1]s:=x}, "
		s.fail(object.CodeUndeclaredReference, v.Position, fmt.Sprintf(text, display.Shorten(missing), s.owner)+escape)
		s.problems[len(s.problems)-1].Subject = "variable " + display.Shorten(missing)
	case err != nil:
		s.fail(object.CodeSyntaxError, v.Position, "has a ${ that does not begin a valid substitution: "+escape)
	default:
		if parsed := parseValue(text, v.Position); parsed != nil {
			return parsed
		}
		s.fail(object.CodeSyntaxError, v.Position,
			"is not valid YAML once its variables are substituted: put quotes into the variable's value")
		if len(s.secretsIn(v.Text)) > 0 {
			s.problems[len(s.problems)-1].Subject = encrypted.AlteredSubject
		}
	}
	return v
}

// The library recurses for each variable, and ${a//x/y} multiplies sizes. It runs in the server, so both are limited.
const (
	maxVariables = 10_000
	maxReplaced  = 4 << 10
)

var (
	replaceAll       = regexp.MustCompile(`\$\{\w+//`)
	costlyReplaceAll = regexp.MustCompile(`\$\{\w+//([^}]*\$\{[^}]*//|[^}]{256})`)
)

func hasReplaceAll(text string) bool { return replaceAll.MatchString(text) }

func isBounded(text string) bool {
	return strings.Count(text, "${") <= maxVariables && !costlyReplaceAll.MatchString(text) &&
		len(replaceAll.FindAllStringIndex(text, 101)) <= 100
}

// parseValue returns the value of the key v in a YAML text, with all positions set to pos. It returns nil on an error.
func parseValue(text string, pos yamltree.Position) *yamltree.Value {
	var p yamltree.Problems
	data, err := yaml.YAMLToJSON([]byte(text))
	if err != nil {
		return nil
	}
	documents := yamltree.ParseJSON(data, &p)
	if len(p.List) > 0 || len(documents) != 1 {
		return nil
	}
	documents[0].MoveTo(pos)
	return documents[0].Get("v")
}

func (s *substitution) fail(code object.ProblemCode, pos yamltree.Position, message string) {
	s.problems = append(s.problems, s.file.Renderer.Locate(pos).Problem(code, "%s", message))
}
