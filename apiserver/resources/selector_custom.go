package resources

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// customField is like builtInField, for the name, the namespace, and the scalar fields in the schema of a custom kind.
func customField(k object.Kind, path string) fieldGetter {
	switch path {
	case "metadata.name":
		return object.Object.GetName
	case "metadata.namespace":
		return object.Object.GetNamespace
	}
	names := strings.Split(path, ".")
	schema := *k.DefinedVersion().Schema.OpenAPIV3Schema
	for _, name := range names {
		schema = schema.Properties[name]
	}
	if !schema.XIntOrString && !slices.Contains([]string{"string", "integer", "boolean"}, schema.Type) {
		return nil
	}
	return func(obj object.Object) string {
		value, _, _ := unstructured.NestedFieldNoCopy(obj.(*object.Custom).Content(), names...)
		if value == nil {
			return ""
		}
		return fmt.Sprint(value)
	}
}
