package kube

import (
	"cmp"
	"net/http"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// The Gateway API has its defaults in the schemas of its custom resources, which the binary does not contain.

const (
	defaultCORSMaxAge  = 5   // seconds
	defaultDenominator = 100 // of the fraction of requests that is mirrored
)

// setDefault gives an optional field a value, unless it has one.
func setDefault[T any](field **T, value T) {
	if *field == nil {
		*field = &value
	}
}

func defaultGateway(gw *gatewayv1.Gateway) {
	for i := range gw.Spec.Listeners {
		l := &gw.Spec.Listeners[i]
		setDefault(&l.AllowedRoutes, gatewayv1.AllowedRoutes{})
		setDefault(&l.AllowedRoutes.Namespaces, gatewayv1.RouteNamespaces{})
		setDefault(&l.AllowedRoutes.Namespaces.From, gatewayv1.NamespacesFromSame)
		for j := range l.AllowedRoutes.Kinds {
			setDefault(&l.AllowedRoutes.Kinds[j].Group, gatewayv1.GroupName)
		}
		if l.TLS == nil {
			continue
		}
		setDefault(&l.TLS.Mode, gatewayv1.TLSModeTerminate)
		for j := range l.TLS.CertificateRefs {
			setDefault(&l.TLS.CertificateRefs[j].Group, "")
			setDefault(&l.TLS.CertificateRefs[j].Kind, "Secret")
		}
	}
}

func defaultHTTPRoute(route *gatewayv1.HTTPRoute) {
	defaultParents(route.Spec.ParentRefs)
	if len(route.Spec.Rules) == 0 {
		route.Spec.Rules = make([]gatewayv1.HTTPRouteRule, 1)
	}
	for i := range route.Spec.Rules {
		rule := &route.Spec.Rules[i]
		if len(rule.Matches) == 0 {
			rule.Matches = make([]gatewayv1.HTTPRouteMatch, 1)
		}
		for j := range rule.Matches {
			defaultHTTPMatch(&rule.Matches[j])
		}
		defaultHTTPFilters(rule.Filters)
		for j := range rule.BackendRefs {
			defaultBackend(&rule.BackendRefs[j].BackendRef)
			defaultHTTPFilters(rule.BackendRefs[j].Filters)
		}
	}
}

func defaultHTTPMatch(m *gatewayv1.HTTPRouteMatch) {
	setDefault(&m.Path, gatewayv1.HTTPPathMatch{})
	setDefault(&m.Path.Type, gatewayv1.PathMatchPathPrefix)
	setDefault(&m.Path.Value, "/")
	for i := range m.Headers {
		setDefault(&m.Headers[i].Type, gatewayv1.HeaderMatchExact)
	}
	for i := range m.QueryParams {
		setDefault(&m.QueryParams[i].Type, gatewayv1.QueryParamMatchExact)
	}
}

func defaultHTTPFilters(filters []gatewayv1.HTTPRouteFilter) {
	for _, f := range filters {
		defaultMirror(f.RequestMirror)
		if f.RequestRedirect != nil {
			setDefault(&f.RequestRedirect.StatusCode, http.StatusFound)
		}
		if f.CORS != nil {
			f.CORS.MaxAge = cmp.Or(f.CORS.MaxAge, defaultCORSMaxAge)
		}
	}
}

func defaultGRPCRoute(route *gatewayv1.GRPCRoute) {
	defaultParents(route.Spec.ParentRefs)
	for _, rule := range route.Spec.Rules {
		for _, m := range rule.Matches {
			if m.Method != nil {
				setDefault(&m.Method.Type, gatewayv1.GRPCMethodMatchExact)
			}
			for i := range m.Headers {
				setDefault(&m.Headers[i].Type, gatewayv1.GRPCHeaderMatchExact)
			}
		}
		defaultGRPCFilters(rule.Filters)
		for i := range rule.BackendRefs {
			defaultBackend(&rule.BackendRefs[i].BackendRef)
			defaultGRPCFilters(rule.BackendRefs[i].Filters)
		}
	}
}

func defaultGRPCFilters(filters []gatewayv1.GRPCRouteFilter) {
	for _, f := range filters {
		defaultMirror(f.RequestMirror)
	}
}

func defaultParents(refs []gatewayv1.ParentReference) {
	for i := range refs {
		setDefault(&refs[i].Group, gatewayv1.GroupName)
		setDefault(&refs[i].Kind, "Gateway")
	}
}

func defaultBackend(ref *gatewayv1.BackendRef) {
	defaultBackendKind(&ref.BackendObjectReference)
	setDefault(&ref.Weight, 1)
}

func defaultBackendKind(ref *gatewayv1.BackendObjectReference) {
	setDefault(&ref.Group, "")
	setDefault(&ref.Kind, "Service")
}

func defaultMirror(m *gatewayv1.HTTPRequestMirrorFilter) {
	if m == nil {
		return
	}
	defaultBackendKind(&m.BackendRef)
	if m.Fraction != nil {
		setDefault(&m.Fraction.Denominator, defaultDenominator)
	}
}
