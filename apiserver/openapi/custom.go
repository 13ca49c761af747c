package openapi

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// definitionVersion returns a string that changes whenever the definition of a custom kind does.
func definitionVersion(k object.Kind) string {
	return string(k.Definition.UID) + k.Definition.ResourceVersion + " "
}

// addCustomKind adds the schema of a custom kind, and returns its name.
func (s schemaSet) addCustomKind(k object.Kind) string {
	name := customSchemaName(k)
	if s.isV2 {
		if s.defs[name] == nil { // never replace a built-in type
			s.defs[name] = customV2(k)
		}
		return name
	}
	def := keywordsOf(k.DefinedVersion().Schema.OpenAPIV3Schema)
	properties := jsonMap{}
	if declared, ok := def["properties"].(jsonMap); ok {
		properties = declared
	}
	addObjectFields(properties, jsonMap{"allOf": []any{s.schemaFor(reflect.TypeFor[metav1.ObjectMeta]())}})
	def["properties"] = properties
	def["x-kubernetes-group-version-kind"] = []any{gvkMap(k)}
	s.defs[name] = def
	return name
}

// keywordsOf converts a schema to a generic JSON map. Numbers are kept as json.Number.
func keywordsOf(s *apiextensionsv1.JSONSchemaProps) jsonMap {
	text, err := json.Marshal(s)
	if err != nil {
		panic("apiserver: a stored schema is not JSON: " + err.Error()) // it was decoded from JSON
	}
	return jsontree.Decode(text).(jsonMap)
}

// addObjectFields adds the fields that every object has to the properties of a schema.
func addObjectFields(properties, metadata jsonMap) {
	for name, description := range (metav1.TypeMeta{}).SwaggerDoc() {
		if name != "" {
			properties[name] = jsonMap{"type": "string", "description": description}
		}
	}
	metadata["description"] = metav1.PartialObjectMetadata{}.SwaggerDoc()["metadata"]
	properties["metadata"] = metadata
}

// customSchemaName returns a name such as com.example.v1.Widget.
func customSchemaName(k object.Kind) string {
	labels := strings.Split(k.Group, ".")
	slices.Reverse(labels)
	return strings.Join(append(labels, k.Version, k.Kind), ".")
}

// customV2 returns the schema of a custom kind for OpenAPI v2.
func customV2(k object.Kind) jsonMap {
	root := *k.DefinedVersion().Schema.OpenAPIV3Schema
	if ptr.Deref(root.XPreserveUnknownFields, false) { // as in Kubernetes, nothing else is said about such a kind
		root = apiextensionsv1.JSONSchemaProps{Type: "object"}
		root.AdditionalProperties = &apiextensionsv1.JSONSchemaPropsOrBool{Allows: true}
	}
	root.XEmbeddedResource = true
	root.Required = slices.DeleteFunc(slices.Clone(root.Required), func(name string) bool { return name == "status" })
	schema := schemaV2(&root)
	delete(schema, "x-kubernetes-embedded-resource")
	schema["x-kubernetes-group-version-kind"] = []any{gvkMap(k)}
	return schema
}

// keywordsV2 are the keywords that mean the same in OpenAPI v2 and v3, and contain no nested schema.
var keywordsV2 = strings.Fields(`description title format enum pattern minLength maxLength minItems maxItems
	minimum maximum exclusiveMinimum exclusiveMaximum multipleOf minProperties maxProperties`)

// plainKeywords returns a schema's keywords that are in keywordsV2 or are Kubernetes extensions.
func plainKeywords(s *apiextensionsv1.JSONSchemaProps) jsonMap {
	flat := *s
	flat.Properties, flat.Items = nil, nil // encoding them at every level would take quadratic time
	flat.AdditionalProperties = nil
	keywords := keywordsOf(&flat)
	maps.DeleteFunc(keywords, func(name string, _ any) bool {
		return !slices.Contains(keywordsV2, name) && !strings.HasPrefix(name, "x-kubernetes-")
	})
	return keywords
}

// schemaV2 converts a custom schema. Clients validate with the result, so anything that OpenAPI v2 cannot express is
// left unconstrained: clients must not reject a valid manifest.
func schemaV2(s *apiextensionsv1.JSONSchemaProps) jsonMap {
	schema := plainKeywords(s)
	if s.Type == "" || s.Nullable || s.XIntOrString || s.Type == "array" && isNullable(s.Items.Schema) {
		return schema
	}
	schema["type"] = s.Type
	addRequiredV2(schema, s)
	switch additional := s.AdditionalProperties; {
	case s.Type == "array":
		schema["items"] = schemaV2(s.Items.Schema)
	case s.Type != "object", ptr.Deref(s.XPreserveUnknownFields, false):
	case additional != nil && additional.Schema != nil && !s.XEmbeddedResource:
		schema["additionalProperties"] = schemaV2(additional.Schema)
	case additional == nil || !additional.Allows:
		addFieldsV2(schema, s)
	}
	return schema
}

// isNullable reports whether an item of a list may be null. Clients reject null items in any list that has a schema.
func isNullable(s *apiextensionsv1.JSONSchemaProps) bool {
	return s.Nullable || s.Default != nil || s.Type == "" && !s.XIntOrString
}

func addFieldsV2(schema jsonMap, s *apiextensionsv1.JSONSchemaProps) {
	properties := jsonMap{}
	for name, property := range s.Properties {
		properties[name] = schemaV2(&property)
	}
	if s.XEmbeddedResource {
		metadata := schemaName(reflect.TypeFor[metav1.ObjectMeta]())
		addObjectFields(properties, jsonMap{"$ref": "#/definitions/" + metadata})
	}
	schema["properties"] = properties
}

// addRequiredV2 adds the list of required fields. It skips nullable fields and fields with a default, because a
// manifest may omit them.
func addRequiredV2(schema jsonMap, s *apiextensionsv1.JSONSchemaProps) {
	required := slices.DeleteFunc(slices.Clone(s.Required), func(name string) bool {
		return s.Properties[name].Default != nil || s.Properties[name].Nullable
	})
	if len(required) > 0 {
		schema["required"] = required
	}
}
