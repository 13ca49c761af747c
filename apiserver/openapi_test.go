package apiserver_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/kubectl/pkg/util/openapi"
	"k8s.io/kubectl/pkg/validation"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// awkwardSpec has what OpenAPI v2 cannot express, and a character that YAML does not allow.
const awkwardSpec = `
type: object
description: "\x7f"
required: [size, colour]
allOf: [{required: [size]}]
properties:
  size: {type: integer, minimum: -0.5, maximum: 1e30, enum: [1, 9007199254740993]}
  mode: {type: string, nullable: true, enum: [null, "true"], maxLength: 4}
  colour: {type: string, default: red}
  port: {x-kubernetes-int-or-string: true, anyOf: [{type: integer}, {type: string}]}
  open: {type: object, x-kubernetes-preserve-unknown-fields: true, properties: {a: {type: string}}}
  holes: {type: array, items: {type: string, nullable: true}}
  limits: {type: object, additionalProperties: {type: array, items: {type: integer}}}
  inner: {type: object, x-kubernetes-embedded-resource: true, properties: {data: {type: string}}}
`

func TestKubectlValidatesCustomObjectsWithOpenAPIV2(t *testing.T) {
	t.Parallel()
	definition, spec := definitionOf(t, "Kite"), apiextensionsv1.JSONSchemaProps{}
	if err := yaml.UnmarshalStrict([]byte(awkwardSpec), &spec); err != nil {
		t.Fatal(err)
	}
	definition.Spec.Versions[2].Schema.OpenAPIV3Schema.Properties["spec"] = spec
	s := serveWidgets(t, definition)
	schema := validation.NewSchemaValidation(openAPIResources{openapi.NewOpenAPIParser(s.clientset().Discovery())})
	for spec, want := range map[string]string{
		"size: 1, port: http, open: {b: 1}, holes: [null], limits: {a: [1]}": "<nil>",
		"size: 1, port: 80, inner: {kind: A, metadata: {name: a}, data: b}":  "<nil>",

		"size: 1, sise: 2":          `unknown field "sise"`,
		"colour: blue":              `missing required field "size"`,
		"size: 1, limits: {a: [b]}": `expected "integer"`,
	} {
		const manifest = "apiVersion: example.com/v1\nkind: Kite\nmetadata: {name: a}\nspec: {%s}"
		if got := fmt.Sprint(schema.ValidateBytes(fmt.Appendf(nil, manifest, spec))); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", spec, got, want)
		}
	}
}

func TestOpenAPIV2HasTheConstraintsOfCustomKinds(t *testing.T) {
	t.Parallel()
	const want = `{"description":"Its spec.","properties":{` +
		`"a":{"maxLength":1,"pattern":"^[A-Z]$","type":"string"},` +
		`"size":{"description":"How large.","enum":["S","L"],"type":"string"}},"required":["size"],"type":"object"}`
	definition, spec := definitionOf(t, "Kite"), apiextensionsv1.JSONSchemaProps{}
	if err := yaml.UnmarshalStrict([]byte(want), &spec); err != nil {
		t.Fatal(err)
	}
	definition.Spec.Versions[2].Schema.OpenAPIV3Schema.Properties["spec"] = spec
	a := inMemoryAPI(statetest.New(t, activeCluster(""), definition))
	body := getAsViewer(t.Context(), a, "/openapi/v2").Body.String()
	if _, got, _ := strings.Cut(body, `"com.example.v1.Kite":`); !strings.Contains(got, want) {
		t.Errorf("got %.2000s\nwant %s", got, want)
	}
}

func TestOpenAPIV2SaysNothingAboutOpenKinds(t *testing.T) {
	t.Parallel()
	const want = `{"type":"object","x-kubernetes-group-version-kind":[{"group":"example.com","kind":"Kite",` +
		`"version":"v1"}]}`
	definition := definitionOf(t, "Kite")
	definition.Spec.Versions[2].Schema.OpenAPIV3Schema.XPreserveUnknownFields = new(true)
	a := inMemoryAPI(statetest.New(t, activeCluster(""), definition))
	body := getAsViewer(t.Context(), a, "/openapi/v2").Body.String()
	if _, got, _ := strings.Cut(body, `"com.example.v1.Kite":`); !strings.HasPrefix(got, want) {
		t.Errorf("got %.500s\nwant %s", got, want)
	}
}

func TestOpenAPIV2FollowsTheDefinitions(t *testing.T) {
	t.Parallel()
	store := statetest.New(t, activeCluster(""), definitionOf(t, "Widget"))
	a := inMemoryAPI(store)
	tag := getWithHeader(t, a, "/openapi/v2", "Accept", "*/*").Header().Get("ETag")
	statetest.Put(t, store, pod("default", "a", ""))
	if got := getWithHeader(t, a, "/openapi/v2", "If-None-Match", tag).Code; got != http.StatusNotModified {
		t.Errorf("with the same definitions: %d, want 304", got)
	}
	changed := definitionOf(t, "Widget")
	changed.Spec.Versions[2].Schema.OpenAPIV3Schema.Description = "A new description."
	statetest.Update(t, store, func(tx *state.Txn) {
		live, _ := state.Get[*object.Definition](tx, state.KeyOf(changed))
		changed.ObjectMeta = live.ObjectMeta
		tx.Update(changed)
	})
	got := getWithHeader(t, a, "/openapi/v2", "If-None-Match", tag)
	if !strings.Contains(got.Body.String(), "A new description.") {
		t.Errorf("after a change: %d, without the change", got.Code)
	}
	statetest.Update(t, store, func(tx *state.Txn) {
		live, _ := state.Get[*object.Definition](tx, state.KeyOf(changed))
		tx.Delete(live)
	})
	got = getWithHeader(t, a, "/openapi/v2", "If-None-Match", got.Header().Get("ETag"))
	if got.Code != http.StatusOK || strings.Contains(got.Body.String(), "Widget") {
		t.Errorf("after a removal: %d, want 200 without Widgets", got.Code)
	}
}
