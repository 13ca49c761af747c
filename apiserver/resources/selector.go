package resources

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/catalog"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Selector selects objects by namespace, labels and fields. Unlike in Kubernetes, every scalar field can be selected,
// by its JSON path. A field that does not exist is an error.
type Selector struct {
	namespace    string
	labels       labels.Selector
	requirements []fieldRequirement
	visibility   auth.VisibilityFilter // set for lists and watches
}

// fieldRequirement is one requirement of a field selector.
type fieldRequirement struct {
	valueIn fieldGetter
	want    string
	negated bool
}

// fieldGetter returns the value of a field, or "" if obj does not have it.
type fieldGetter func(obj object.Object) string

// fieldAliases maps the field labels of Kubernetes that are not paths to their paths.
var fieldAliases = map[string]string{"source": "source.component"}

// NewSelector returns a Selector for objects of a kind. byLabel and byField may be nil.
func NewSelector(k object.Kind, namespace string, byLabel labels.Selector, byField fields.Selector) (Selector, error) {
	s := Selector{namespace: namespace, labels: byLabel}
	if s.labels == nil {
		s.labels = labels.Everything()
	}
	if byField == nil {
		return s, nil
	}
	getterFor := builtInField
	if k.Custom {
		getterFor = customField
	}
	for _, r := range byField.Requirements() {
		getter := getterFor(k, r.Field)
		if getter == nil {
			const why = "field label not supported: %s is not a selectable field of %s"
			return s, apierrors.NewBadRequest(fmt.Sprintf(why, r.Field, k.Kind))
		}
		requirement := fieldRequirement{valueIn: getter, want: r.Value, negated: r.Operator == "!="}
		s.requirements = append(s.requirements, requirement)
	}
	return s, nil
}

// Matches reports whether an object is selected. It must be given the visible object, so that selectors cannot be used
// to guess hidden values.
func (s *Selector) Matches(obj object.Object) bool {
	if s.namespace != "" && obj.GetNamespace() != s.namespace || !s.labels.Matches(labels.Set(obj.GetLabels())) {
		return false
	}
	for _, requirement := range s.requirements {
		if (requirement.valueIn(obj) == requirement.want) == requirement.negated {
			return false
		}
	}
	return true
}

// selectVisible returns the part of obj that the caller may see, or nil if obj is hidden or does not match the
// selector. obj may be nil.
func (s *Selector) selectVisible(obj object.Object) object.Object {
	if obj == nil || !s.inNamespace(obj) {
		return nil
	}
	obj = s.visibility.Apply(obj)
	if obj == nil || !s.Matches(obj) {
		return nil
	}
	return obj
}

func (s *Selector) inNamespace(obj object.Object) bool {
	return s.namespace == "" || obj.GetNamespace() == s.namespace
}

// selectsAll reports whether the selector selects every object of the namespace.
func (s Selector) selectsAll() bool { return len(s.requirements) == 0 && s.labels.Empty() }

// builtInField returns the getter for a path like spec.nodeName, or nil unless it leads to a scalar field.
func builtInField(k object.Kind, path string) fieldGetter {
	var index [][]int // one element for each level of the path
	t := reflect.TypeOf(k.New()).Elem()
	for name := range strings.SplitSeq(cmp.Or(fieldAliases[path], path), ".") {
		if t.Kind() != reflect.Struct {
			return nil
		}
		fields := catalog.JSONFields(t)
		i := slices.IndexFunc(fields, func(f catalog.JSONField) bool { return f.Name == name })
		if i < 0 {
			return nil
		}
		index, t = append(index, fields[i].Index), fields[i].Type
		for t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
	}
	switch t.Kind() {
	case reflect.String, reflect.Bool, reflect.Int, reflect.Int32, reflect.Int64:
		return func(obj object.Object) string { return fieldValue(obj, index) }
	}
	return nil
}

func fieldValue(obj object.Object, index [][]int) string {
	v := reflect.ValueOf(obj).Elem()
	for _, step := range index {
		v = reflect.Indirect(v.FieldByIndex(step))
		if !v.IsValid() {
			return ""
		}
	}
	return fmt.Sprint(v.Interface())
}
