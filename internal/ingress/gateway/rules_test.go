package gateway

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// A route needs no other objects if all its references are within its own namespace.
func TestRulesConvertsRoutes(t *testing.T) {
	const root = `"path":{"type":"Prefix","value":"/"}`
	for rule, want := range map[string]string{
		`{matches: [{path: {value: /a%20b/}, method: GET, headers: [{name: v, value: "1"}],
			queryParams: [{name: q, value: "[0-9]", type: RegularExpression}]}]}`: `{"match":{"path":` +
			`{"type":"Prefix","value":"/a b"},"method":"GET","headers":[{"name":"v","value":"1"}],` +
			`"query":[{"name":"q","value":"[0-9]","regex":true}]}}`,
		`{matches: [{path: {type: RegularExpression, value: "/v[12]"}}]}`: `{"match":{"path":` +
			`{"type":"Regex","value":"^(?:/v[12])$"}}}`,
		`{filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: a, value: b}], remove: [c]}},
			{type: ResponseHeaderModifier, responseHeaderModifier: {add: [{name: d, value: e}]}}]}`: `{"match":{` +
			root + `},"filters":{"request":{"remove":["c"],"set":[{"name":"a","value":"b"}]},` +
			`"response":{"add":[{"name":"d","value":"e"}]}}}`,
		`{filters: [{type: URLRewrite, urlRewrite: {hostname: h, path: {type: ReplacePrefixMatch,
			replacePrefixMatch: /x}}}]}`: `{"match":{` + root + `},"filters":{"rewrite":{"host":"h",` +
			`"path":{"type":"Prefix","value":"/x"}}}}`,
		`{filters: [{type: RequestMirror, requestMirror: {backendRef: {name: m1, port: 81}, percent: 0}}, {type:
			RequestMirror, requestMirror: {backendRef: {name: m2, port: 82}, fraction: {numerator: 1}}}]}`: `{` +
			`"match":{` + root + `},"filters":{"mirrors":[` +
			`{"backend":{"namespace":"shop","service":"m1","port":81,"weight":1},"of":100},` +
			`{"backend":{"namespace":"shop","service":"m2","port":82,"weight":1},"share":1,"of":100}]}}`,
		`{filters: [{type: CORS, cors: {allowOrigins: ["*"], allowMethods: [GET]}}]}`: `{"match":{` + root +
			`},"filters":{"cors":{"origins":["*"],"methods":["GET"],"maxAge":5}}}`,
		`{timeouts: {request: 0s, backendRequest: 1s500ms}}`: `{"match":{` + root +
			`},"timeouts":{"request":-1,"backend":1500000000}}`,
	} {
		route := &gatewayv1.HTTPRoute{}
		got := firstRule(t, route, &route.Spec.Rules, rule)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", rule, diff)
		}
	}
	for match, want := range map[string]string{
		`{service: shop.v1.Cart, method: Add}`: `{"type":"Exact","value":"/shop.v1.Cart/Add"}`,
		`{service: shop.v1.Cart}`:              `{"type":"Prefix","value":"/shop.v1.Cart"}`,
		`{method: Add}`:                        `{"type":"Regex","value":"^(?:/[^/]+/Add)$"}`,
		`{type: RegularExpression, service: "shop[.].+"}`: `{"type":"Regex",` +
			`"value":"^(?:/(?:shop[.].+)/(?:[^/]+))$"}`,
	} {
		route := &gatewayv1.GRPCRoute{}
		got := firstRule(t, route, &route.Spec.Rules, "{matches: [{method: "+match+"}]}")
		if diff := cmp.Diff(`{"match":{"path":`+want+`}}`, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", match, diff)
		}
	}
}

// firstRule returns, as JSON, the first rule converted from a route with this rule, without origin and backends.
func firstRule(t *testing.T, obj object.Object, rules any, text string) string {
	t.Helper()
	if err := yaml.UnmarshalStrict([]byte("["+text+"]"), rules); err != nil {
		t.Fatal(err)
	}
	obj.SetNamespace("shop")
	route, _ := traffic.RouteOf(obj)
	rule := Rules(nil, route)[0]
	rule.Backends = nil
	out, err := json.Marshal(rule)
	if err != nil {
		t.Fatal(err)
	}
	kind := object.KindOf(obj).Kind
	return strings.Replace(string(out), `"origin":{"kind":"`+kind+`","namespace":"shop","name":""},`, "", 1)
}
