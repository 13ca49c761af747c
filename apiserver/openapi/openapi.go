// Package openapi serves the OpenAPI v2 and v3 documents. It derives the schemas of built-in kinds from their Go types,
// and takes those of custom kinds from their definitions. Nothing is built before it is requested. Start at
// Handler.Serve.
package openapi

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/mainstay-cluster/mainstay/apiserver/catalog"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// Handler serves the paths below /openapi. Safe for concurrent use.
type Handler struct {
	store   *state.Store
	builtIn func() map[string]builtInDocument // by pathOf
	v2      swaggerCache
}

// builtInDocument is the OpenAPI v3 document of one built-in group and version.
type builtInDocument struct {
	body []byte
	link jsonMap // its entry in the index
}

// New returns a Handler for the kinds of a store.
func New(store *state.Store) *Handler {
	build := func() map[string]builtInDocument { return builtInDocuments(catalog.WithSchema(store)) }
	return &Handler{store: store, builtIn: sync.OnceValue(build)}
}

// Serve responds with the document at path, which has no trailing slash. It returns false if there is none.
func (h *Handler) Serve(w http.ResponseWriter, r *http.Request, path string) bool {
	custom := state.CustomKinds(h.store.View())
	name := strings.TrimPrefix(path, "/openapi/v3/")
	switch {
	case path == "/openapi/v2":
		h.v2.current(h.store, custom).serve(w, r)
	case path == "/openapi/v3":
		respond.JSON(w, http.StatusOK, h.index(custom))
	case slices.ContainsFunc(custom, func(k object.Kind) bool { return pathOf(k) == name }):
		all := append(catalog.WithSchema(h.store), custom...) // a group may also have built-in kinds
		respond.JSON(w, http.StatusOK, documentOf(name, all))
	case h.builtIn()[name].body != nil:
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(h.builtIn()[name].body) // an error means that the client has disconnected
	default:
		return false
	}
	return true
}

// index returns the index of the OpenAPI v3 documents, including those of custom kinds.
func (h *Handler) index(custom []object.Kind) jsonMap {
	paths := jsonMap{}
	for name, doc := range h.builtIn() {
		paths[name] = doc.link
	}
	versions := map[string]string{} // clients cache a document by its hash, so the hash must change with any definition
	for _, k := range custom {
		versions[pathOf(k)] += definitionVersion(k)
	}
	for name, version := range versions {
		paths[name] = linkTo(name, []byte(version))
	}
	return jsonMap{"paths": paths}
}

func linkTo(name string, content []byte) jsonMap {
	sum := sha256.Sum256(content)
	return jsonMap{"serverRelativeURL": fmt.Sprintf("/openapi/v3/%s?hash=%x", name, sum[:16])}
}

type jsonMap = map[string]any

func builtInDocuments(kinds []object.Kind) map[string]builtInDocument {
	docs := map[string]builtInDocument{}
	for _, k := range kinds {
		name := pathOf(k)
		if docs[name].body != nil {
			continue
		}
		body, err := json.Marshal(documentOf(name, kinds))
		if err != nil {
			panic("apiserver: the OpenAPI description cannot be encoded: " + err.Error()) // only maps and strings
		}
		docs[name] = builtInDocument{body, linkTo(name, body)}
	}
	return docs
}

// pathOf returns the path of a kind's group and version, without the leading slash.
func pathOf(k object.Kind) string {
	if k.Group == "" {
		return "api/" + k.Version
	}
	return "apis/" + k.GroupVersion().String()
}

// documentOf returns the OpenAPI v3 document of the kinds whose pathOf is name.
func documentOf(name string, kinds []object.Kind) jsonMap {
	s := schemaSet{defs: jsonMap{}}
	paths := s.addKinds(slices.DeleteFunc(slices.Clone(kinds), func(k object.Kind) bool { return pathOf(k) != name }))
	return jsonMap{"openapi": "3.0.0", "info": info, "paths": paths, "components": jsonMap{"schemas": s.defs}}
}

var info = jsonMap{"title": "Mainstay", "version": object.KubernetesMajor + "." + object.KubernetesMinor}

// addKinds adds the schemas of some kinds, and returns their paths. These also list write operations, so that kubectl
// sends the write and prints Mainstay's rejection instead of complaining about the schema.
func (s schemaSet) addKinds(kinds []object.Kind) jsonMap {
	paths := jsonMap{}
	for _, k := range kinds {
		name := s.addKind(k)
		op := func(action string) jsonMap { return s.operation(k, name, action) }
		base := "/" + pathOf(k)
		if k.Namespaced {
			paths[base+"/"+k.Resource] = jsonMap{"get": op("list")}
			base += "/namespaces/{namespace}"
		}
		paths[base+"/"+k.Resource] = jsonMap{"get": op("list"), "post": op("post")}
		paths[base+"/"+k.Resource+"/{name}"] = jsonMap{"get": op("get"), "put": op("put"), "patch": op("patch")}
	}
	return paths
}

func (s schemaSet) operation(k object.Kind, schemaName, action string) jsonMap {
	body := jsonMap{"schema": s.ref(schemaName)}
	if !s.isV2 {
		body = jsonMap{"content": jsonMap{"application/json": body}}
	}
	body["description"] = "OK"
	op := jsonMap{
		"x-kubernetes-action":             action,
		"x-kubernetes-group-version-kind": gvkMap(k),
		"responses":                       jsonMap{"200": body},
	}
	if action == "post" || action == "put" || action == "patch" {
		op["parameters"] = []any{s.parameter("dryRun"), s.parameter("fieldManager"), s.parameter("fieldValidation")}
	}
	return op
}

func (s schemaSet) parameter(name string) jsonMap {
	if s.isV2 {
		return jsonMap{"name": name, "in": "query", "type": "string"}
	}
	return jsonMap{"name": name, "in": "query", "schema": jsonMap{"type": "string", "uniqueItems": true}}
}

func gvkMap(k object.Kind) jsonMap {
	return jsonMap{"group": k.Group, "version": k.Version, "kind": k.Kind}
}
