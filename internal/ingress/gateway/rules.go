package gateway

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"time"

	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// Rules converts a route to one rule per match, in the order in which the matches are written.
func Rules(objects Objects, route *traffic.Route) (rules []ingress.Rule) {
	origin := ingress.RouteRef{
		Kind:      kindOf(route),
		Namespace: route.GetNamespace(),
		Name:      route.GetName(),
	}
	specRules := route.Rules
	if len(specRules) == 0 {
		specRules = make([]gatewayv1.HTTPRouteRule, 1) // the API's default: match every request, with no backend
	}
	for i := range specRules {
		specRule := &specRules[i]
		rule := ingress.Rule{
			Origin:   origin,
			Filters:  convertFilters(objects, route, specRule.Filters),
			Timeouts: convertTimeouts(specRule.Timeouts),
		}
		for _, f := range specRule.Filters {
			if f.ExtensionRef != nil { // an unresolved middleware
				name := route.GetNamespace() + "/" + string(f.ExtensionRef.Name)
				rule.Middlewares = append(rule.Middlewares, ingress.Middleware{Name: name})
			}
		}
		if rule.Filters.Redirect == nil {
			rule.Backends = convertBackends(objects, route, specRule.BackendRefs)
		}
		matches := specRule.Matches
		if len(matches) == 0 {
			matches = make([]gatewayv1.HTTPRouteMatch, 1)
		}
		for j := range matches {
			rule.Match = convertMatch(&matches[j])
			rules = append(rules, rule)
		}
	}
	return rules
}

func convertMatch(m *gatewayv1.HTTPRouteMatch) ingress.Match {
	out := ingress.Match{
		Path:   ingress.Path{Type: ingress.Prefix, Value: "/"},
		Method: string(ptr.Deref(m.Method, "")),
	}
	if m.Path != nil {
		out.Path = convertPath(m.Path)
	}
	for _, h := range m.Headers {
		out.Headers = append(out.Headers, ingress.Value{
			Name:  string(h.Name),
			Value: h.Value,
			Regex: ptr.Deref(h.Type, "") == gatewayv1.HeaderMatchRegularExpression,
		})
	}
	for _, q := range m.QueryParams {
		out.Query = append(out.Query, ingress.Value{
			Name:  string(q.Name),
			Value: q.Value,
			Regex: ptr.Deref(q.Type, "") == gatewayv1.QueryParamMatchRegularExpression,
		})
	}
	return out
}

func convertPath(p *gatewayv1.HTTPPathMatch) ingress.Path {
	value := ptr.Deref(p.Value, "/")
	kind := ptr.Deref(p.Type, gatewayv1.PathMatchPathPrefix)
	if kind == gatewayv1.PathMatchRegularExpression {
		return ingress.Path{Type: ingress.Regex, Value: "^(?:" + ingress.DecodeRegex(value) + ")$"}
	}
	value = ingress.Decode(value)
	if kind == gatewayv1.PathMatchExact {
		return ingress.Path{Type: ingress.Exact, Value: value}
	}
	return ingress.Path{Type: ingress.Prefix, Value: "/" + strings.Trim(value, "/")}
}

func convertFilters(objects Objects, route *traffic.Route, filters []gatewayv1.HTTPRouteFilter) (out ingress.Filters) {
	for i := range filters {
		f := &filters[i]
		switch {
		case f.RequestHeaderModifier != nil:
			out.Request = convertHeaders(f.RequestHeaderModifier)
		case f.ResponseHeaderModifier != nil:
			out.Response = convertHeaders(f.ResponseHeaderModifier)
		case f.RequestRedirect != nil:
			out.Redirect = convertRedirect(f.RequestRedirect)
		case f.URLRewrite != nil:
			host := string(ptr.Deref(f.URLRewrite.Hostname, ""))
			out.Rewrite = &ingress.Rewrite{Host: host, Path: convertPathModifier(f.URLRewrite.Path)}
		case f.RequestMirror != nil:
			b := convertBackend(route, &f.RequestMirror.BackendRef)
			if Permitted(objects, route.Object, "Service", b.Namespace, b.Service) {
				out.Mirrors = append(out.Mirrors, convertMirror(f.RequestMirror, b))
			}
		case f.CORS != nil:
			out.CORS = convertCORS(f.CORS)
		}
	}
	return out
}

func convertHeaders(f *gatewayv1.HTTPHeaderFilter) ingress.Headers {
	list := func(all []gatewayv1.HTTPHeader) (out []ingress.Header) {
		for _, h := range all {
			out = append(out, ingress.Header{Name: string(h.Name), Value: h.Value})
		}
		return out
	}
	return ingress.Headers{Remove: f.Remove, Set: list(f.Set), Add: list(f.Add)}
}

func convertRedirect(f *gatewayv1.HTTPRequestRedirectFilter) *ingress.Redirect {
	redirect := &ingress.Redirect{
		Status: ptr.Deref(f.StatusCode, http.StatusFound),
		Scheme: ptr.Deref(f.Scheme, ""),
		Host:   string(ptr.Deref(f.Hostname, "")),
		Port:   ptr.Deref(f.Port, 0),
		Path:   convertPathModifier(f.Path),
	}
	if redirect.Port == 0 { // an explicit scheme implies its default port, even if the request used the same scheme
		redirect.Port = map[string]int32{"http": 80, "https": 443}[redirect.Scheme]
	}
	return redirect
}

func convertPathModifier(m *gatewayv1.HTTPPathModifier) *ingress.PathChange {
	switch {
	case m == nil:
		return nil
	case m.Type == gatewayv1.FullPathHTTPPathModifier:
		return &ingress.PathChange{Type: ingress.ReplaceAll, Value: ptr.Deref(m.ReplaceFullPath, "")}
	}
	return &ingress.PathChange{Type: ingress.ReplacePrefix, Value: ptr.Deref(m.ReplacePrefixMatch, "")}
}

func convertMirror(f *gatewayv1.HTTPRequestMirrorFilter, backend ingress.Backend) ingress.Mirror {
	m := ingress.Mirror{Backend: backend}
	if f.Percent != nil {
		m.Numerator = *f.Percent
		m.Denominator = 100
	}
	if f.Fraction != nil {
		m.Numerator = f.Fraction.Numerator
		m.Denominator = ptr.Deref(f.Fraction.Denominator, 100)
	}
	return m
}

// defaultCORSMaxAge is the default number of seconds for which browsers cache a CORS preflight response.
const defaultCORSMaxAge = 5

func convertCORS(f *gatewayv1.HTTPCORSFilter) *ingress.CORS {
	return &ingress.CORS{
		Origins:     toStrings(f.AllowOrigins),
		Methods:     toStrings(f.AllowMethods),
		Headers:     toStrings(f.AllowHeaders),
		Expose:      toStrings(f.ExposeHeaders),
		Credentials: ptr.Deref(f.AllowCredentials, false),
		MaxAge:      cmp.Or(f.MaxAge, defaultCORSMaxAge),
	}
}

func toStrings[T ~string](all []T) (out []string) {
	for _, text := range all {
		out = append(out, string(text))
	}
	return out
}

func convertTimeouts(t *gatewayv1.HTTPRouteTimeouts) (out ingress.Timeouts) {
	if t != nil {
		out.Request = convertDuration(t.Request)
		out.Backend = convertDuration(t.BackendRequest)
	}
	return out
}

// convertDuration converts a route's timeout to the routers' form. In a route, "0s" disables the timeout.
func convertDuration(text *gatewayv1.Duration) time.Duration {
	d, err := time.ParseDuration(string(ptr.Deref(text, "")))
	if err == nil && d == 0 {
		return -1
	}
	return d
}

// invalidBackend is a backend whose share of the requests gets a 500 response.
var invalidBackend = ingress.Backend{Weight: 1}

func convertBackends(objects Objects, route *traffic.Route, refs []gatewayv1.HTTPBackendRef) (out []ingress.Backend) {
	totalWeight := int32(0)
	for i := range refs {
		b := convertBackend(route, &refs[i].BackendObjectReference)
		if !Permitted(objects, route.Object, "Service", b.Namespace, b.Service) {
			b = invalidBackend
		}
		b.Weight = ptr.Deref(refs[i].Weight, 1)
		b.Filters = convertFilters(objects, route, refs[i].Filters)
		totalWeight += b.Weight
		out = append(out, b)
	}
	if totalWeight == 0 {
		out = append(out, invalidBackend)
	}
	return out
}

func convertBackend(route *traffic.Route, ref *gatewayv1.BackendObjectReference) ingress.Backend {
	b := ingress.Backend{
		Namespace: cmp.Or(string(ptr.Deref(ref.Namespace, "")), route.GetNamespace()),
		Service:   string(ref.Name),
		Port:      ptr.Deref(ref.Port, 0),
		Weight:    1,
	}
	if route.GRPC {
		b.Protocol = ingress.H2C
	}
	return b
}

// Reference is a Service that a route names as a backend or as a mirror.
type Reference struct {
	Field   string // such as spec.rules[0].backendRefs[1]
	Backend ingress.Backend
}

// References returns the Services that a route names.
func References(route *traffic.Route) (refs []Reference) {
	mirrors := func(field string, filters []gatewayv1.HTTPRouteFilter) {
		for i := range filters {
			if m := filters[i].RequestMirror; m != nil {
				refField := fmt.Sprintf("%s.filters[%d].requestMirror.backendRef", field, i)
				refs = append(refs, Reference{refField, convertBackend(route, &m.BackendRef)})
			}
		}
	}
	for i := range route.Rules {
		rule := &route.Rules[i]
		field := fmt.Sprintf("spec.rules[%d]", i)
		mirrors(field, rule.Filters)
		for j := range rule.BackendRefs {
			refField := fmt.Sprintf("%s.backendRefs[%d]", field, j)
			refs = append(refs, Reference{refField, convertBackend(route, &rule.BackendRefs[j].BackendObjectReference)})
		}
	}
	return refs
}
