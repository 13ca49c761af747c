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

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// openAPIIndex returns the index of the OpenAPI v3 documents, including those of custom kinds.
func (a *API) openAPIIndex() jsonMap {
	paths := maps.Clone(a.documents().index.(jsonMap)["paths"].(jsonMap))
	versions := map[string]string{} // clients cache a document by its hash, so that must change with any definition
	for _, k := range state.CustomKinds(a.Store.View()) {
		versions["apis/"+k.GroupVersion().String()] += string(k.Definition.UID) + k.Definition.ResourceVersion + " "
	}
	for name, version := range versions {
		sum := sha256.Sum256([]byte(version))
		paths[name] = jsonMap{"serverRelativeURL": fmt.Sprintf("/openapi/v3/%s?hash=%x", name, sum[:16])}
	}
	return jsonMap{"paths": paths}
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

	labels := strings.Split(k.Group, ".")
	slices.Reverse(labels)
	name := strings.Join(append(labels, k.Version, k.Kind), ".")
	s.defs[name] = def
	return name
}
