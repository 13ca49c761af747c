package api

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// openAPIIndex returns the index of the OpenAPI v3 documents, including those of custom kinds.
func (a *API) openAPIIndex() jsonMap {
	paths := maps.Clone(a.documents().index.(jsonMap)["paths"].(jsonMap))
	versions := map[string]string{} // clients cache a document by its hash, so that must change with any definition
	for _, k := range state.CustomKinds(a.Store.View()) {
		versions["apis/"+k.GroupVersion().String()] += definitionVersion(k)
	}
	for name, version := range versions {
		sum := sha256.Sum256([]byte(version))
		paths[name] = jsonMap{"serverRelativeURL": fmt.Sprintf("/openapi/v3/%s?hash=%x", name, sum[:16])}
	}
	return jsonMap{"paths": paths}
}

// definitionVersion returns a text that changes whenever the definition of a custom kind does.
func definitionVersion(k object.Kind) string {
	return string(k.Definition.UID) + k.Definition.ResourceVersion + " "
}

// customDocument answers with the OpenAPI document of a custom group and version. It returns false if there is none.
func (a *API) customDocument(w http.ResponseWriter, name string) bool {
	kinds := state.CustomKinds(a.Store.View())
	i := slices.IndexFunc(kinds, func(k object.Kind) bool { return "apis/"+k.GroupVersion().String() == name })
	if i >= 0 {
		writeJSON(w, http.StatusOK, documentOf(kinds[i].GroupVersion(), "/"+name, kinds))
	}
	return i >= 0
}

// custom adds the schema of a custom kind, and returns its name.
func (s schemas) custom(k object.Kind) string {
	var def jsonMap
	text, err := json.Marshal(k.DefinedVersion().Schema.OpenAPIV3Schema)
	if err == nil {
		err = json.Unmarshal(text, &def)
	}
	if err != nil {
		panic("api: a stored schema is not JSON: " + err.Error()) // it was decoded from JSON
	}
	properties := jsonMap{}
	if declared, ok := def["properties"].(jsonMap); ok {
		properties = declared
	}
	properties["apiVersion"] = jsonMap{"type": "string"}
	properties["kind"] = jsonMap{"type": "string"}
	properties["metadata"] = jsonMap{"allOf": []any{s.of(reflect.TypeFor[metav1.ObjectMeta]())}}
	def["properties"] = properties
	def["x-kubernetes-group-version-kind"] = []any{gvkMap(k)}
	s.defs[customSchemaName(k)] = def
	return customSchemaName(k)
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
	root.XEmbeddedResource = true
	root.Required = slices.DeleteFunc(slices.Clone(root.Required), func(name string) bool { return name == "status" })
	schema := schemaV2(&root)
	schema["x-kubernetes-group-version-kind"] = []any{gvkMap(k)}
	return schema
}

// schemaV2 returns the fields and types of a custom schema. Clients validate with them, so it leaves open whatever
// version 2 cannot express: they must not refuse a valid manifest.
func schemaV2(s *apiextensionsv1.JSONSchemaProps) jsonMap {
	schema := jsonMap{}
	if s.Description != "" {
		schema["description"] = s.Description
	}
	if s.Type == "" || s.Nullable || s.XIntOrString || s.Type == "array" && takesNull(s.Items.Schema) {
		return schema
	}
	schema["type"] = s.Type
	switch more := s.AdditionalProperties; {
	case s.Type == "array":
		schema["items"] = schemaV2(s.Items.Schema)
	case s.Type != "object", ptr.Deref(s.XPreserveUnknownFields, false):
	case more != nil && more.Schema != nil && !s.XEmbeddedResource:
		schema["additionalProperties"] = schemaV2(more.Schema)
	case more == nil || !more.Allows:
		addFieldsV2(schema, s)
	}
	return schema
}

// takesNull reports whether an item of a list may be null. Clients reject null items in any list that has a schema.
func takesNull(s *apiextensionsv1.JSONSchemaProps) bool {
	return s.Nullable || s.Default != nil || s.Type == "" && !s.XIntOrString
}

func addFieldsV2(schema jsonMap, s *apiextensionsv1.JSONSchemaProps) {
	properties := jsonMap{}
	for name, property := range s.Properties {
		properties[name] = schemaV2(&property)
	}
	if s.XEmbeddedResource {
		properties["apiVersion"] = jsonMap{"type": "string"}
		properties["kind"] = jsonMap{"type": "string"}
		properties["metadata"] = jsonMap{"$ref": "#/definitions/" + schemaName(reflect.TypeFor[metav1.ObjectMeta]())}
	}
	schema["properties"] = properties
	required := slices.DeleteFunc(slices.Clone(s.Required), func(name string) bool {
		return s.Properties[name].Default != nil || s.Properties[name].Nullable
	})
	if len(required) > 0 {
		schema["required"] = required
	}
}
