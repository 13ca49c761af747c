package openapi

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/google/gnostic-models/compiler"
	openapiv2 "github.com/google/gnostic-models/openapiv2"
	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/proto"

	"github.com/mainstay-cluster/mainstay/apiserver/catalog"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// swaggerProtobuf is the media type of OpenAPI v2 in protobuf. Clients may spell it with "v2@v1.0", but "@" is not
// valid in a Content-Type.
const swaggerProtobuf = "application/com.github.proto-openapi.spec.v2.v1.0+protobuf"

// swagger is the OpenAPI v2 document. Each encoding is built when it is first requested.
type swagger struct {
	json, protobuf func() ([]byte, error)
}

// swaggerCache holds the document for the CustomResourceDefinitions that were active at the last request.
type swaggerCache struct {
	mu          sync.Mutex
	definitions string  // the versions of the definitions in last; guarded by mu
	last        swagger // guarded by mu
}

// current returns the document for the built-in kinds and the current custom kinds.
func (c *swaggerCache) current(store *state.Store, custom []object.Kind) swagger {
	var definitions strings.Builder
	for _, k := range custom {
		definitions.WriteString(definitionVersion(k))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last.json == nil || c.definitions != definitions.String() {
		c.last, c.definitions = newSwagger(append(catalog.WithSchema(store), custom...)), definitions.String()
	}
	return c.last
}

func newSwagger(kinds []object.Kind) swagger {
	asJSON := sync.OnceValues(func() ([]byte, error) { return json.Marshal(swaggerOf(kinds)) })
	return swagger{asJSON, sync.OnceValues(func() ([]byte, error) {
		text, err := asJSON()
		if err != nil {
			return nil, err
		}
		document, err := parseSwagger(text)
		if err != nil {
			return nil, err
		}
		return proto.MarshalOptions{Deterministic: true}.Marshal(document)
	})}
}

// parseSwagger is like openapiv2.ParseDocument. ParseDocument reads JSON as YAML, and so fails on control characters
// and long keys. Any CustomResourceDefinition may contain those.
func parseSwagger(text []byte) (*openapiv2.Document, error) {
	root := nodeOfJSON(jsontree.Decode(text))
	return openapiv2.NewDocument(root, compiler.NewContextWithExtensions("$root", root, nil, nil))
}

func nodeOfJSON(value any) *yaml.Node {
	switch value := value.(type) {
	case jsonMap:
		node := compiler.NewMappingNode()
		for _, key := range slices.Sorted(maps.Keys(value)) {
			node.Content = append(node.Content, nodeOfJSON(key), nodeOfJSON(value[key]))
		}
		return node
	case []any:
		node := compiler.NewSequenceNode()
		for _, item := range value {
			node.Content = append(node.Content, nodeOfJSON(item))
		}
		return node
	case bool:
		return compiler.NewScalarNodeForBool(value)
	case json.Number:
		if n, err := value.Int64(); err == nil {
			return compiler.NewScalarNodeForInt(n)
		}
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!float", Value: value.String()}
	case nil:
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", Value: "null"}
	}
	return compiler.NewScalarNodeForString(fmt.Sprint(value))
}

func (s swagger) serve(w http.ResponseWriter, r *http.Request) {
	media, encode := "application/json", s.json
	if strings.Contains(strings.ReplaceAll(r.Header.Get("Accept"), "@", "."), swaggerProtobuf) {
		media, encode = swaggerProtobuf, s.protobuf
	}
	body, err := encode()
	if err != nil {
		respond.JSON(w, http.StatusInternalServerError, respond.StatusOf(fmt.Errorf("encode OpenAPI v2: %w", err)))
		return
	}
	w.Header().Set("Content-Type", media)
	_, _ = w.Write(body) // an error means that the client has disconnected
}

// swaggerOf returns the OpenAPI v2 document of kinds. The built-in ones must come first.
func swaggerOf(kinds []object.Kind) jsonMap {
	s := schemaSet{defs: jsonMap{}, isV2: true}
	paths := s.addKinds(kinds)
	return jsonMap{"swagger": "2.0", "info": info, "paths": paths, "definitions": s.defs}
}
