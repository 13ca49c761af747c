package gateway

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/ingress"
	"github.com/mainstay-cluster/mainstay/object"
)

// Rules converts a route to one rule per match, in the order in which the matches are written.
func Rules(objects Objects, route *object.Route) (all []ingress.Rule) {
	origin := ingress.Origin{
		Kind:      kindOf(route),
		Namespace: route.GetNamespace(),
		Name:      route.GetName(),
	}
	written := route.Rules
	if len(written) == 0 {
		written = make([]gatewayv1.HTTPRouteRule, 1) // the API's default: match every request, with no backend
	}
	for i := range written {
		from := &written[i]
		rule := ingress.Rule{
			Origin:   origin,
			Filters:  filters(objects, route, from.Filters),
			Timeouts: timeouts(from.Timeouts),
		}
		if rule.Filters.Redirect == nil {
			rule.Backends = backends(objects, route, from.BackendRefs)
		}
		matches := from.Matches
		if len(matches) == 0 {
			matches = make([]gatewayv1.HTTPRouteMatch, 1)
		}
		for j := range matches {
			rule.Match = match(&matches[j])
			all = append(all, rule)
		}
	}
	return all
}

func match(m *gatewayv1.HTTPRouteMatch) ingress.Match {
	out := ingress.Match{
		Path:   ingress.Path{Type: ingress.Prefix, Value: "/"},
		Method: string(ptr.Deref(m.Method, "")),
	}
	if m.Path != nil {
		out.Path = path(m.Path)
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

func path(p *gatewayv1.HTTPPathMatch) ingress.Path {
	value := ptr.Deref(p.Value, "/")
	kind := ptr.Deref(p.Type, gatewayv1.PathMatchPathPrefix)
	if kind == gatewayv1.PathMatchRegularExpression {
		return ingress.Path{Type: ingress.Regex, Value: "^(?:" + value + ")$"}
	}
	if plain, err := url.PathUnescape(value); err == nil { // routers compare paths without escapes
		value = plain
	}
	if kind == gatewayv1.PathMatchExact {
		return ingress.Path{Type: ingress.Exact, Value: value}
	}
	return ingress.Path{Type: ingress.Prefix, Value: "/" + strings.Trim(value, "/")}
}

func filters(objects Objects, route *object.Route, all []gatewayv1.HTTPRouteFilter) (out ingress.Filters) {
	for i := range all {
		f := &all[i]
		switch {
		case f.RequestHeaderModifier != nil:
			out.Request = headers(f.RequestHeaderModifier)
		case f.ResponseHeaderModifier != nil:
			out.Response = headers(f.ResponseHeaderModifier)
		case f.RequestRedirect != nil:
			out.Redirect = redirect(f.RequestRedirect)
		case f.URLRewrite != nil:
			host := string(ptr.Deref(f.URLRewrite.Hostname, ""))
			out.Rewrite = &ingress.Rewrite{Host: host, Path: change(f.URLRewrite.Path)}
		case f.RequestMirror != nil:
			b := backend(route, &f.RequestMirror.BackendRef)
			if Permitted(objects, route.Object, "Service", b.Namespace, b.Service) {
				out.Mirrors = append(out.Mirrors, mirror(f.RequestMirror, b))
			}
		case f.CORS != nil:
			out.CORS = cors(f.CORS)
		}
	}
	return out
}

func headers(f *gatewayv1.HTTPHeaderFilter) ingress.Headers {
	list := func(all []gatewayv1.HTTPHeader) (out []ingress.Header) {
		for _, h := range all {
			out = append(out, ingress.Header{Name: string(h.Name), Value: h.Value})
		}
		return out
	}
	return ingress.Headers{Remove: f.Remove, Set: list(f.Set), Add: list(f.Add)}
}

func redirect(f *gatewayv1.HTTPRequestRedirectFilter) *ingress.Redirect {
	to := &ingress.Redirect{
		Status: ptr.Deref(f.StatusCode, http.StatusFound),
		Scheme: ptr.Deref(f.Scheme, ""),
		Host:   string(ptr.Deref(f.Hostname, "")),
		Port:   ptr.Deref(f.Port, 0),
		Path:   change(f.Path),
	}
	if to.Port == 0 { // an explicit scheme implies its default port, even if the request used the same scheme
		to.Port = map[string]int32{"http": 80, "https": 443}[to.Scheme]
	}
	return to
}

func change(m *gatewayv1.HTTPPathModifier) *ingress.PathChange {
	switch {
	case m == nil:
		return nil
	case m.Type == gatewayv1.FullPathHTTPPathModifier:
		return &ingress.PathChange{Type: ingress.ReplaceAll, Value: ptr.Deref(m.ReplaceFullPath, "")}
	}
	return &ingress.PathChange{Type: ingress.ReplacePrefix, Value: ptr.Deref(m.ReplacePrefixMatch, "")}
}

func mirror(f *gatewayv1.HTTPRequestMirrorFilter, to ingress.Backend) ingress.Mirror {
	m := ingress.Mirror{Backend: to}
	if f.Percent != nil {
		m.Share = *f.Percent
		m.Of = 100
	}
	if f.Fraction != nil {
		m.Share = f.Fraction.Numerator
		m.Of = ptr.Deref(f.Fraction.Denominator, 100)
	}
	return m
}

// usualMaxAge is the default number of seconds for which browsers cache a CORS preflight response.
const usualMaxAge = 5

func cors(f *gatewayv1.HTTPCORSFilter) *ingress.CORS {
	return &ingress.CORS{
		Origins:     texts(f.AllowOrigins),
		Methods:     texts(f.AllowMethods),
		Headers:     texts(f.AllowHeaders),
		Expose:      texts(f.ExposeHeaders),
		Credentials: ptr.Deref(f.AllowCredentials, false),
		MaxAge:      cmp.Or(f.MaxAge, usualMaxAge),
	}
}

func texts[T ~string](all []T) (out []string) {
	for _, text := range all {
		out = append(out, string(text))
	}
	return out
}

func timeouts(t *gatewayv1.HTTPRouteTimeouts) (out ingress.Timeouts) {
	if t != nil {
		out.Request = duration(t.Request)
		out.Backend = duration(t.BackendRequest)
	}
	return out
}

// duration converts a route's timeout to the routers' form. In a route, "0s" disables the timeout.
func duration(text *gatewayv1.Duration) time.Duration {
	d, err := time.ParseDuration(string(ptr.Deref(text, "")))
	if err == nil && d == 0 {
		return -1
	}
	return d
}

// nowhere is a backend whose share of the requests is answered with 500.
var nowhere = ingress.Backend{Weight: 1}

func backends(objects Objects, route *object.Route, refs []gatewayv1.HTTPBackendRef) (all []ingress.Backend) {
	sum := int32(0)
	for i := range refs {
		b := backend(route, &refs[i].BackendObjectReference)
		if !Permitted(objects, route.Object, "Service", b.Namespace, b.Service) {
			b = nowhere
		}
		b.Weight = ptr.Deref(refs[i].Weight, 1)
		b.Filters = filters(objects, route, refs[i].Filters)
		sum += b.Weight
		all = append(all, b)
	}
	if sum == 0 {
		all = append(all, nowhere)
	}
	return all
}

func backend(route *object.Route, ref *gatewayv1.BackendObjectReference) ingress.Backend {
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
func References(route *object.Route) (all []Reference) {
	mirrors := func(field string, filters []gatewayv1.HTTPRouteFilter) {
		for i := range filters {
			if m := filters[i].RequestMirror; m != nil {
				at := fmt.Sprintf("%s.filters[%d].requestMirror.backendRef", field, i)
				all = append(all, Reference{at, backend(route, &m.BackendRef)})
			}
		}
	}
	for i := range route.Rules {
		rule := &route.Rules[i]
		field := fmt.Sprintf("spec.rules[%d]", i)
		mirrors(field, rule.Filters)
		for j := range rule.BackendRefs {
			at := fmt.Sprintf("%s.backendRefs[%d]", field, j)
			all = append(all, Reference{at, backend(route, &rule.BackendRefs[j].BackendObjectReference)})
		}
	}
	return all
}
