package columns

import (
	"encoding/json"
	"strings"
	"time"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/jsonpath"

	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// customPrinter prints the columns that the definition of a custom kind asks for. Other kinds get name and age.
func customPrinter(k object.Kind) func(*row) {
	version := k.DefinedVersion()
	if version == nil || len(version.AdditionalPrinterColumns) == 0 {
		return func(r *row) {
			r.name()
			r.age()
		}
	}
	defined := version.AdditionalPrinterColumns
	paths := make([]*jsonpath.JSONPath, len(defined))
	for i, c := range defined {
		if path := jsonpath.New(c.Name).AllowMissingKeys(true); path.Parse("{"+c.JSONPath+"}") == nil {
			paths[i] = path
		}
	}
	return func(r *row) {
		content := r.obj.(*object.Custom).Content()
		r.name()
		for i, c := range defined {
			r.add(column{
				Name:        c.Name,
				Type:        c.Type,
				Format:      c.Format,
				Description: c.Description,
				Priority:    c.Priority,
			}, customCell(&c, firstAt(paths[i], content)))
		}
	}
}

// firstAt returns the first value that a path selects, or nil.
func firstAt(path *jsonpath.JSONPath, content map[string]any) any {
	if path == nil {
		return nil
	}
	found, err := path.FindResults(content)
	if err != nil || len(found) == 0 || len(found[0]) == 0 || !found[0][0].IsValid() {
		return nil
	}
	return found[0][0].Interface()
}

// customCell returns a value as a column shows it, or nil if the value does not have the column's type.
func customCell(column *apiextensionsv1.CustomResourceColumnDefinition, value any) any {
	actualType := jsontree.TypeOf(value)
	switch {
	case value == nil:
		return nil
	case column.Type == actualType, column.Type == "number" && actualType == "integer":
		return value
	case column.Type == "string":
		text, _ := json.Marshal(value) // cannot fail: value was decoded from JSON
		return string(text)
	case column.Type == "date" && actualType == "string":
		t, err := time.Parse(time.RFC3339, value.(string))
		if err != nil {
			return "<invalid>"
		}
		return age(metav1.NewTime(t))
	}
	return nil
}

func definitionRow(r *row, d *object.Definition) {
	var served []string
	for _, k := range object.CustomKinds(d) {
		served = append(served, k.Version)
	}
	r.name()
	r.text("Scope", "Whether its objects have a namespace.", string(d.Spec.Scope))
	r.text("Versions", "The versions in which its objects are served.", orNone(strings.Join(served, ",")))
	r.age()
	r.text("Kind", "The kind that it defines.", d.Spec.Names.Kind).wide()
}
