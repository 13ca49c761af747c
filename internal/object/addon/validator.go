package addon

import (
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// maxEntries limits each list of an object, and with it the work that the object causes.
const maxEntries = 256

// Validator collects the validation errors of one object.
type Validator struct {
	Errors field.ErrorList
	// ReservedKeys returns an error for each label or annotation that only Mainstay may set.
	ReservedKeys func(at *field.Path, labels, annotations map[string]string) field.ErrorList
	// Unsupported returns the error for a field that the tool accepts, but Mainstay does not.
	Unsupported func(at *field.Path, detail string) *field.Error
	// IsWorkload reports whether a kind runs Pods from a template.
	IsWorkload func(schema.GroupKind) bool
}

// Add adds errors.
func (v *Validator) Add(errs ...*field.Error) { v.Errors = append(v.Errors, errs...) }

// Require checks that a value is set.
func (v *Validator) Require(at *field.Path, value string) {
	if value == "" {
		v.Add(field.Required(at, ""))
	}
}

// CheckName checks that a value is set, and that it passes rule.
func (v *Validator) CheckName(at *field.Path, value string, rule func(string) []string) {
	v.Require(at, value)
	if complaints := rule(value); value != "" && len(complaints) > 0 {
		v.Add(field.Invalid(at, value, complaints[0]))
	}
}

// CheckOneOf checks that exactly one of the named fields is set.
func (v *Validator) CheckOneOf(at *field.Path, isSet map[string]bool) {
	names := slices.Sorted(maps.Keys(isSet))
	set := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !isSet[name] })
	if len(set) == 0 {
		v.Add(field.Required(at, "set "+strings.Join(names, " or ")))
	} else if len(set) > 1 {
		v.Add(field.Forbidden(at.Child(set[1]), "cannot be combined with "+set[0]+": remove one of them"))
	}
}

// Fits reports whether a list is within the limit, and adds an error otherwise.
func (v *Validator) Fits(at *field.Path, length int) bool {
	if length > maxEntries {
		v.Add(field.TooMany(at, length, maxEntries))
	}
	return length <= maxEntries
}
