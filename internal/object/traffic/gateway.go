// Package traffic interprets the objects that bring traffic into the cluster: the classes of Ingresses, the routes of
// the Gateway API, and load balancers. Start at IngressController, RouteOf or BalancedByNodes.
package traffic

import (
	"cmp"
	"regexp"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// BuiltInGatewayClass returns the class that every cluster has. It has the name of the built-in IngressClass.
func BuiltInGatewayClass() *gatewayv1.GatewayClass {
	return &gatewayv1.GatewayClass{
		ObjectMeta: metav1.ObjectMeta{Name: DefaultIngressClass},
		Spec:       gatewayv1.GatewayClassSpec{ControllerName: IngressRouter},
	}
}

// Route is an HTTPRoute or a GRPCRoute. A GRPCRoute's rules are translated to HTTPRoute rules, since a gRPC call is a
// POST to /SERVICE/METHOD. Each rule, match, filter and backend keeps its field path.
type Route struct {
	object.Object
	GRPC      bool
	Parents   []gatewayv1.ParentReference
	Hostnames []gatewayv1.Hostname
	Rules     []gatewayv1.HTTPRouteRule
	Status    *gatewayv1.RouteStatus // points into Object
}

// RouteOf returns an object as a Route, or false if it is not a route.
func RouteOf(obj object.Object) (*Route, bool) {
	switch o := obj.(type) {
	case *gatewayv1.HTTPRoute:
		return &Route{
			Object:    o,
			Parents:   o.Spec.ParentRefs,
			Hostnames: o.Spec.Hostnames,
			Rules:     o.Spec.Rules,
			Status:    &o.Status.RouteStatus,
		}, true
	case *gatewayv1.GRPCRoute:
		r := &Route{
			Object:    o,
			GRPC:      true,
			Parents:   o.Spec.ParentRefs,
			Hostnames: o.Spec.Hostnames,
			Rules:     make([]gatewayv1.HTTPRouteRule, len(o.Spec.Rules)),
			Status:    &o.Status.RouteStatus,
		}
		for i := range o.Spec.Rules {
			r.Rules[i] = ruleOfGRPC(&o.Spec.Rules[i])
		}
		return r, true
	}
	return nil, false
}

func ruleOfGRPC(rule *gatewayv1.GRPCRouteRule) gatewayv1.HTTPRouteRule {
	out := gatewayv1.HTTPRouteRule{Name: rule.Name, Filters: filtersOfGRPC(rule.Filters)}
	for i := range rule.Matches {
		match := gatewayv1.HTTPRouteMatch{Path: pathOfGRPC(rule.Matches[i].Method)}
		for _, h := range rule.Matches[i].Headers {
			match.Headers = append(match.Headers, gatewayv1.HTTPHeaderMatch{
				Type:  (*gatewayv1.HeaderMatchType)(h.Type),
				Name:  gatewayv1.HTTPHeaderName(h.Name),
				Value: h.Value,
			})
		}
		out.Matches = append(out.Matches, match)
	}
	for _, b := range rule.BackendRefs {
		out.BackendRefs = append(out.BackendRefs, gatewayv1.HTTPBackendRef{
			BackendRef: b.BackendRef,
			Filters:    filtersOfGRPC(b.Filters),
		})
	}
	return out
}

func filtersOfGRPC(filters []gatewayv1.GRPCRouteFilter) (out []gatewayv1.HTTPRouteFilter) {
	for _, f := range filters {
		out = append(out, gatewayv1.HTTPRouteFilter{
			Type:                   gatewayv1.HTTPRouteFilterType(f.Type),
			RequestHeaderModifier:  f.RequestHeaderModifier,
			ResponseHeaderModifier: f.ResponseHeaderModifier,
			RequestMirror:          f.RequestMirror,
			ExtensionRef:           f.ExtensionRef,
		})
	}
	return out
}

// anyName matches any gRPC service or method name.
const anyName = "[^/]+"

// pathOfGRPC returns the HTTP path match that is equivalent to a gRPC method match.
func pathOfGRPC(m *gatewayv1.GRPCMethodMatch) *gatewayv1.HTTPPathMatch {
	if m == nil {
		return nil
	}
	path := func(kind gatewayv1.PathMatchType, value string) *gatewayv1.HTTPPathMatch {
		return &gatewayv1.HTTPPathMatch{Type: &kind, Value: &value}
	}
	service, method := ptr.Deref(m.Service, ""), ptr.Deref(m.Method, "")
	isRegex := ptr.Deref(m.Type, gatewayv1.GRPCMethodMatchExact) == gatewayv1.GRPCMethodMatchRegularExpression
	switch {
	case !isRegex && service != "" && method != "":
		return path(gatewayv1.PathMatchExact, "/"+service+"/"+method)
	case !isRegex && method == "":
		return path(gatewayv1.PathMatchPathPrefix, "/"+service)
	case !isRegex:
		return path(gatewayv1.PathMatchRegularExpression, "/"+anyName+"/"+regexp.QuoteMeta(method))
	}
	service, method = cmp.Or(service, anyName), cmp.Or(method, anyName)
	return path(gatewayv1.PathMatchRegularExpression, "/(?:"+service+")/(?:"+method+")")
}
