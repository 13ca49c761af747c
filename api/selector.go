package api

import (
	"fmt"
	"reflect"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/object"
)

// filter selects objects by namespace, labels and fields. Unlike in Kubernetes, every scalar field can be selected, by
// its JSON path. A field that does not exist is an error.
type filter struct {
	namespace string
	labels    labels.Selector
	tests     []fieldTest
	sight     sight // set for lists and watches
}

// fieldTest is one requirement of a field selector. index leads to the field, one element per level of the path. A nil
// pointer on the way counts as "".
type fieldTest struct {
	index [][]int
	path  string // replaces index for custom kinds
	want  string
	not   bool
}

// aliases maps the field labels of Kubernetes that are not paths to their paths.
var aliases = map[string]string{"source": "source.component"}

func newFilter(k object.Kind, namespace string, byLabel labels.Selector, byField fields.Selector) (filter, error) {
	f := filter{namespace: namespace, labels: byLabel}
	if f.labels == nil {
		f.labels = labels.Everything()
	}
	if byField == nil {
		return f, nil
	}
	if k.Custom {
		var err error
		f.tests, err = customTests(k, byField)
		return f, err
	}
	t := reflect.TypeOf(k.New()).Elem()
	for _, r := range byField.Requirements() {
		index, ok := fieldIndex(t, r.Field)
		if !ok {
			const why = "field label not supported: %s is no field of a %s that a selector can compare"
			return f, apierrors.NewBadRequest(fmt.Sprintf(why, r.Field, k.Kind))
		}
		f.tests = append(f.tests, fieldTest{index: index, want: r.Value, not: r.Operator == "!="})
	}
	return f, nil
}

// matches reports whether an object is selected. It must be given the visible object, so that selectors cannot be used
// to guess hidden values.
func (f filter) matches(obj object.Object) bool {
	if f.namespace != "" && obj.GetNamespace() != f.namespace || !f.labels.Matches(labels.Set(obj.GetLabels())) {
		return false
	}
	for _, t := range f.tests {
		if (t.valueIn(obj) == t.want) == t.not {
			return false
		}
	}
	return true
}

// sees returns the part of obj that the caller may see, or nil if that is nothing or does not match. obj may be nil.
func (f *filter) sees(obj object.Object) object.Object {
	if obj == nil || f.namespace != "" && obj.GetNamespace() != f.namespace {
		return nil
	}
	if obj = f.sight.see(obj); obj == nil || !f.matches(obj) {
		return nil
	}
	return obj
}

// everything reports whether the filter selects every object of the namespace.
func (f filter) everything() bool { return len(f.tests) == 0 && f.labels.Empty() }

// fieldIndex resolves a path like spec.nodeName to a scalar field.
func fieldIndex(t reflect.Type, path string) (index [][]int, ok bool) {
	if alias, ok := aliases[path]; ok {
		path = alias
	}
	for name := range strings.SplitSeq(path, ".") {
		for t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		if t.Kind() != reflect.Struct {
			return nil, false
		}
		found := false
		for _, f := range jsonFields(t) {
			if f.name == name {
				index = append(index, f.index)
				t = f.typ
				found = true
				break
			}
		}
		if !found {
			return nil, false
		}
	}
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch t.Kind() {
	case reflect.String, reflect.Bool, reflect.Int, reflect.Int32, reflect.Int64:
		return index, true
	}
	return nil, false
}

func fieldValue(obj object.Object, index [][]int) string {
	v := reflect.ValueOf(obj)
	for _, step := range index {
		if v = reflect.Indirect(v); !v.IsValid() {
			return ""
		}
		v = v.FieldByIndex(step)
	}
	if v = reflect.Indirect(v); !v.IsValid() {
		return ""
	}
	return fmt.Sprint(v.Interface())
}
