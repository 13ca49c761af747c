package kube

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestGatewayAPIDefaults(t *testing.T) {
	const (
		parent  = "parentRefs: [{name: a, group: gateway.networking.k8s.io, kind: Gateway}]"
		service = `name: b, group: "", kind: Service`
		root    = "path: {type: PathPrefix, value: /}"
	)
	for _, c := range []struct {
		kind       object.Object
		spec, want string
	}{{
		&gatewayv1.Gateway{},
		`listeners: [{tls: {certificateRefs: [name: a]}},
		{allowedRoutes: {namespaces: {from: All}, kinds: [kind: HTTPRoute]}}]`,
		`listeners: [{allowedRoutes: {namespaces: {from: Same}},
		tls: {mode: Terminate, certificateRefs: [{name: a, group: "", kind: Secret}]}},
		{allowedRoutes: {namespaces: {from: All}, kinds: [{kind: HTTPRoute, group: gateway.networking.k8s.io}]}}]`,
	}, {
		&gatewayv1.HTTPRoute{}, "parentRefs: [name: a]", parent + ", rules: [matches: [" + root + "]]",
	}, {
		&gatewayv1.HTTPRoute{},
		`rules: [{matches: [{headers: [name: h], queryParams: [name: q]}], filters: [requestRedirect: {}, cors: {}],
		backendRefs: [{name: b, weight: 0, filters: [requestMirror: {backendRef: {name: b}, fraction: {}}]}]}]`,
		`rules: [{matches: [{` + root + `, headers: [{name: h, type: Exact}], queryParams: [{name: q, type: Exact}]}],
		filters: [requestRedirect: {statusCode: 302}, cors: {maxAge: 5}], backendRefs: [{` + service + `, weight: 0,
		filters: [requestMirror: {backendRef: {` + service + `}, fraction: {denominator: 100}}]}]}]`,
	}, {
		&gatewayv1.GRPCRoute{},
		"parentRefs: [name: a], rules: [{matches: [{method: {}, headers: [name: h]}], backendRefs: [name: b]}]",
		parent + `, rules: [{matches: [{method: {type: Exact}, headers: [{name: h, type: Exact}]}],
		backendRefs: [{` + service + `, weight: 1}]}]`,
	}} {
		parse := func(spec string) object.Object {
			obj := c.kind.DeepCopyObject().(object.Object)
			if err := yaml.UnmarshalStrict([]byte("{spec: {"+spec+"}}"), obj); err != nil {
				t.Fatal(err)
			}
			return obj
		}
		got := parse(c.spec)
		Default(got)
		if diff := cmp.Diff(parse(c.want), got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.spec, diff)
		}
	}
}
