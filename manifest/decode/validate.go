package decode

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/manifest/apifield"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// checkSize reports an object whose JSON has too many bytes.
func (d *Decoder) checkSize(kind object.Kind, v *yamltree.Value, size int) {
	if size <= limits.ObjectBytes {
		return
	}
	const text = "is %d bytes as JSON; the limit for an object is %d, as in Kubernetes"
	p := v.Problem(object.CodeLimitExceeded, text, size, limits.ObjectBytes)
	p.Object = source.ObjectTitle(kind, v)
	d.Problems.Add(p)
}

// validate sets defaults and reports what Kubernetes would reject, except for errors that follow from invalidFields.
func (d *Decoder) validate(kind object.Kind, obj object.Object, v *yamltree.Value, invalidFields []string) {
	kube.Default(obj)
	for _, err := range dropConsequentErrors(kube.Validate(obj), invalidFields) {
		d.reportFieldError(kind, v, err)
	}
	primeQuantities(obj)
}

// reportFieldError reports a validation error at the position of its field. For a missing field, that is the object or
// list that lacks it.
func (d *Decoder) reportFieldError(kind object.Kind, v *yamltree.Value, err *field.Error) {
	if d.mayBeDueToPlaceholder(v, err) {
		return
	}
	if d.Problems.Full() {
		d.Problems.Omitted++
		return
	}
	if err.Field == "[]" { // how Kubernetes names the whole data of a ConfigMap
		err.Field = "data"
	}
	value, pos, complete := v.Lookup(err.Field)
	bad, isText := err.BadValue.(string)
	switch {
	case err.Type == field.ErrorTypeForbidden || err.Type == field.ErrorTypeRequired:
	case isText && findKeyOrValue(value, bad) != value.Position:
		pos = findKeyOrValue(value, bad)
	case complete:
		pos = value.Position
	}
	code, subject := kube.Classify(kind.Kind, err)
	p := pos.Problem(code, "%s", kube.Message(kind.Kind, err))
	p.Object, p.Field = source.ObjectTitle(kind, v), apifield.Redact(kind.Kind, err.Field)
	p.Subject = subject
	d.Problems.Add(p)
}

// findKeyOrValue locates a bad key or value for errors that name only the enclosing map or list, such as labels. If it
// finds neither, it returns the position of v.
func findKeyOrValue(v *yamltree.Value, bad string) yamltree.Position {
	for i, item := range v.Items {
		switch {
		case v.Type == yamltree.Object && v.Keys[i].Name == bad:
			return v.Keys[i].Position
		case item.Type == yamltree.String && item.Text == bad:
			return item.Position
		case v.Type == yamltree.List && item.Type == yamltree.Object:
			if pos := findKeyOrValue(item, bad); pos != item.Position {
				return pos
			}
		}
	}
	return v.Position
}

// dropConsequentErrors drops errors about fields that were already reported, and about their ancestors and descendants.
// It also drops the error about a missing field if a reported sibling looks like a misspelling of that field.
func dropConsequentErrors(errs field.ErrorList, reported []string) field.ErrorList {
	if len(reported) == 0 {
		return errs
	}
	known := make(map[string]bool, len(reported))
	for _, f := range reported {
		known[f] = true
	}
	reported = reported[:min(len(reported), limits.FileProblems)] // further problems are not shown anyway
	var kept field.ErrorList
	for _, err := range errs {
		isConsequent := known[err.Field] || slices.ContainsFunc(reported, func(f string) bool {
			misspelled := err.Type == field.ErrorTypeRequired && isMisspelling(f, err.Field)
			return misspelled || apifield.IsWithin(err.Field, f) || apifield.IsWithin(f, err.Field)
		})
		if !isConsequent {
			kept = append(kept, err)
		}
	}
	return kept
}

// isMisspelling reports whether two fields belong to the same object and have nearly the same name.
func isMisspelling(field, wanted string) bool {
	i, j := strings.LastIndexByte(field, '.')+1, strings.LastIndexByte(wanted, '.')+1
	return field[:i] == wanted[:j] && display.Closest(field[i:], []string{wanted[j:]}) != ""
}
