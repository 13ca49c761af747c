package openapi

import (
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/apiserver/catalog"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// schemaSet holds the OpenAPI schemas of Go types by name.
type schemaSet struct {
	defs jsonMap
	isV2 bool // OpenAPI v2 instead of v3
}

// ref returns a reference to one of the schemas.
func (s schemaSet) ref(name string) jsonMap {
	if s.isV2 {
		return jsonMap{"$ref": "#/definitions/" + name}
	}
	return jsonMap{"$ref": "#/components/schemas/" + name}
}

// scalarSchemas are types whose JSON form differs from their Go structure.
var scalarSchemas = map[reflect.Type]jsonMap{
	reflect.TypeFor[metav1.Time]():          {"type": "string", "format": "date-time"},
	reflect.TypeFor[metav1.MicroTime]():     {"type": "string", "format": "date-time"},
	reflect.TypeFor[metav1.Duration]():      {"type": "string"},
	reflect.TypeFor[resource.Quantity]():    {"type": "string"},
	reflect.TypeFor[intstr.IntOrString]():   {"type": "string", "format": "int-or-string"},
	reflect.TypeFor[metav1.FieldsV1]():      {"type": "object"},
	reflect.TypeFor[runtime.RawExtension](): {"type": "object"},
	reflect.TypeFor[[]byte]():               {"type": "string", "format": "byte"},
}

// addKind adds the schemas of a kind and of all types that it uses, and returns the name of the kind's schema.
func (s schemaSet) addKind(k object.Kind) string {
	if k.Custom {
		return s.addCustomKind(k)
	}
	t := reflect.TypeOf(k.New()).Elem()
	name := s.add(t)
	if t == reflect.TypeFor[object.Cluster]() {
		s.describeSettings()
	}
	s.defs[name].(jsonMap)["x-kubernetes-group-version-kind"] = []any{gvkMap(k)}
	return name
}

func (s schemaSet) add(t reflect.Type) string {
	name := schemaName(t)
	if _, known := s.defs[name]; known {
		return name
	}
	def := jsonMap{"type": "object"}
	s.defs[name] = def // before the fields, because types may be recursive
	docs := docsOf(t)
	if docs[""] != "" {
		def["description"] = docs[""]
	}
	properties, required := jsonMap{}, []string{}
	for _, f := range catalog.JSONFields(t) {
		property := s.schemaFor(f.Type)
		if property["$ref"] != nil && !s.isV2 {
			property = jsonMap{"allOf": []any{property}}
		}
		if doc := docs[f.Name]; doc != "" {
			property["description"] = doc
		}
		properties[f.Name] = property
		if f.Required {
			required = append(required, f.Name)
		}
	}
	def["properties"] = properties
	// Clients validate manifests with version 2, but Go's types make some fields look required that are not.
	if len(required) > 0 && !s.isV2 {
		slices.Sort(required)
		def["required"] = required
	}
	return name
}

// schemaFor returns a schema for a type, or a reference to one.
func (s schemaSet) schemaFor(t reflect.Type) jsonMap {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if scalar, ok := scalarSchemas[t]; ok {
		return maps.Clone(scalar)
	}
	if t == reflect.TypeFor[object.PreviewsSpecs]() { // a schema has only one type, and that is the usual one
		t = t.Elem()
	}
	switch t.Kind() {
	case reflect.Struct:
		return s.ref(s.add(t))
	case reflect.Slice, reflect.Array:
		return jsonMap{"type": "array", "items": s.schemaFor(t.Elem())}
	case reflect.Map:
		return jsonMap{"type": "object", "additionalProperties": s.schemaFor(t.Elem())}
	case reflect.Bool:
		return jsonMap{"type": "boolean"}
	case reflect.Int64:
		return jsonMap{"type": "integer", "format": "int64"}
	case reflect.Int, reflect.Int32, reflect.Uint8, reflect.Uint16, reflect.Uint32:
		return jsonMap{"type": "integer", "format": "int32"}
	case reflect.Float32, reflect.Float64:
		return jsonMap{"type": "number"}
	}
	return jsonMap{"type": "string"}
}

// objectPackage matches the paths of the packages that define Mainstay's stored types.
var objectPackage = regexp.MustCompile(`/(internal/object|addon)(/.*)?$`)

// schemaName returns Kubernetes' name for a type, such as io.k8s.api.core.v1.Pod.
func schemaName(t reflect.Type) string {
	host, path, _ := strings.Cut(t.PkgPath(), "/")
	labels := strings.Split(host, ".")
	slices.Reverse(labels)
	// Clients rely on these names, whatever our layout.
	path = strings.Replace(objectPackage.ReplaceAllString(path, "/object"), "/internal/", "/", 1)
	return strings.Join(labels, ".") + "." + strings.ReplaceAll(path, "/", ".") + "." + t.Name()
}

// docsOf returns Kubernetes' generated documentation of a type, by field. The key of the type itself is "".
func docsOf(t reflect.Type) map[string]string {
	if documented, ok := reflect.New(t).Interface().(interface{ SwaggerDoc() map[string]string }); ok {
		return documented.SwaggerDoc()
	}
	return nil
}
