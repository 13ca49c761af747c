package kube

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// filterPart is a field of a filter. The filter's type says which one it must have.
type filterPart struct {
	kind  gatewayv1.HTTPRouteFilterType
	field string
	set   bool
}

func partsOf(f *gatewayv1.HTTPRouteFilter) []filterPart {
	return []filterPart{
		{gatewayv1.HTTPRouteFilterRequestHeaderModifier, "requestHeaderModifier", f.RequestHeaderModifier != nil},
		{gatewayv1.HTTPRouteFilterResponseHeaderModifier, "responseHeaderModifier", f.ResponseHeaderModifier != nil},
		{gatewayv1.HTTPRouteFilterRequestRedirect, "requestRedirect", f.RequestRedirect != nil},
		{gatewayv1.HTTPRouteFilterURLRewrite, "urlRewrite", f.URLRewrite != nil},
		{gatewayv1.HTTPRouteFilterRequestMirror, "requestMirror", f.RequestMirror != nil},
		{gatewayv1.HTTPRouteFilterCORS, "cors", f.CORS != nil},
	}
}

// filters checks the filters of a rule or of one of its backends. of is the path of that rule or backend.
func (c *check) filters(of *field.Path, rule *gatewayv1.HTTPRouteRule, filters []gatewayv1.HTTPRouteFilter) {
	seen := map[gatewayv1.HTTPRouteFilterType]bool{}
	for i := range filters {
		f := &filters[i]
		at := of.Child("filters").Index(i)
		c.text(at.Child("type"), string(f.Type), anything, "")
		for _, part := range partsOf(f) {
			switch {
			case part.set && part.kind != f.Type:
				c.add(field.Forbidden(at.Child(part.field), "belongs to a filter of type "+string(part.kind)))
			case !part.set && part.kind == f.Type:
				c.add(field.Required(at.Child(part.field), "the type "+string(f.Type)+" needs it"))
			}
		}
		if seen[f.Type] && f.Type != gatewayv1.HTTPRouteFilterRequestMirror {
			c.add(field.Forbidden(at, "is a second filter of type "+string(f.Type)+": put both together"))
		}
		seen[f.Type] = true
		c.filter(at, rule, f)
	}
	if seen[gatewayv1.HTTPRouteFilterRequestRedirect] {
		if seen[gatewayv1.HTTPRouteFilterURLRewrite] {
			c.add(field.Forbidden(of.Child("filters"), "requests are either redirected or rewritten: remove one"))
		}
		if len(rule.BackendRefs) > 0 {
			c.add(field.Forbidden(of.Child("backendRefs"), "get nothing, since the rule redirects all: remove them"))
		}
	}
}

func (c *check) filter(at *field.Path, rule *gatewayv1.HTTPRouteRule, f *gatewayv1.HTTPRouteFilter) {
	if f.RequestHeaderModifier != nil {
		c.headers(at.Child("requestHeaderModifier"), f.RequestHeaderModifier)
	}
	if f.ResponseHeaderModifier != nil {
		c.headers(at.Child("responseHeaderModifier"), f.ResponseHeaderModifier)
	}
	if r := f.RequestRedirect; r != nil {
		c.redirect(at.Child("requestRedirect"), rule, r)
	}
	if r := f.URLRewrite; r != nil {
		if r.Hostname != nil {
			c.hostname(at.Child("urlRewrite", "hostname"), string(*r.Hostname), false)
		}
		c.newPath(at.Child("urlRewrite", "path"), rule, r.Path)
	}
	if m := f.RequestMirror; m != nil {
		c.mirror(at.Child("requestMirror"), m)
	}
	if f.CORS != nil {
		for i, origin := range f.CORS.AllowOrigins {
			c.text(at.Child("cors", "allowOrigins").Index(i), string(origin), originForm,
				"must be * or an origin such as https://*.example.com")
		}
	}
}

func (c *check) headers(at *field.Path, f *gatewayv1.HTTPHeaderFilter) {
	list := func(name string, all []gatewayv1.HTTPHeader) {
		for i, h := range all {
			c.text(at.Child(name).Index(i).Child("name"), string(h.Name), headerForm, "must be letters, digits and '-'")
			c.text(at.Child(name).Index(i).Child("value"), h.Value, anything, "")
		}
	}
	list("set", f.Set)
	list("add", f.Add)
	for i, name := range f.Remove {
		c.text(at.Child("remove").Index(i), name, headerForm, "must be letters, digits and '-'")
	}
}

func (c *check) redirect(at *field.Path, rule *gatewayv1.HTTPRouteRule, r *gatewayv1.HTTPRequestRedirectFilter) {
	if scheme := ptr.Deref(r.Scheme, "https"); scheme != "http" && scheme != "https" {
		c.add(field.NotSupported(at.Child("scheme"), scheme, []string{"http", "https"}))
	}
	if r.Hostname != nil {
		c.hostname(at.Child("hostname"), string(*r.Hostname), false)
	}
	if r.Port != nil {
		c.port(at.Child("port"), *r.Port)
	}
	codes := []int{301, 302, 303, 307, 308}
	if code := ptr.Deref(r.StatusCode, codes[0]); !slices.Contains(codes, code) {
		c.add(field.Invalid(at.Child("statusCode"), code, fmt.Sprint("must be one of ", codes)))
	}
	c.newPath(at.Child("path"), rule, r.Path)
}

// newPath checks the path modifier of a redirect or a rewrite.
func (c *check) newPath(at *field.Path, rule *gatewayv1.HTTPRouteRule, m *gatewayv1.HTTPPathModifier) {
	if m == nil {
		return
	}
	isPrefix := len(rule.Matches) == 0 || len(rule.Matches) == 1 && (rule.Matches[0].Path == nil ||
		ptr.Deref(rule.Matches[0].Path.Type, gatewayv1.PathMatchPathPrefix) == gatewayv1.PathMatchPathPrefix)
	switch {
	case m.Type == gatewayv1.FullPathHTTPPathModifier && m.ReplaceFullPath == nil:
		c.add(field.Required(at.Child("replaceFullPath"), "the type ReplaceFullPath needs it"))
	case m.Type == gatewayv1.PrefixMatchHTTPPathModifier && m.ReplacePrefixMatch == nil:
		c.add(field.Required(at.Child("replacePrefixMatch"), "the type ReplacePrefixMatch needs it"))
	case m.Type != gatewayv1.FullPathHTTPPathModifier && m.Type != gatewayv1.PrefixMatchHTTPPathModifier:
		c.add(field.NotSupported(at.Child("type"), string(m.Type), []string{"ReplaceFullPath", "ReplacePrefixMatch"}))
	case m.ReplaceFullPath != nil && m.ReplacePrefixMatch != nil:
		c.add(field.Forbidden(at, "has two values: remove the one that does not belong to the type"))
	case m.Type == gatewayv1.PrefixMatchHTTPPathModifier && !isPrefix:
		c.add(field.Invalid(at.Child("type"), string(m.Type), "the rule needs exactly one match, of type PathPrefix"))
	}
}

func (c *check) mirror(at *field.Path, m *gatewayv1.HTTPRequestMirrorFilter) {
	c.backend(at.Child("backendRef"), &m.BackendRef)
	const all = 100
	if share := ptr.Deref(m.Percent, 0); share < 0 || share > all {
		c.add(field.Invalid(at.Child("percent"), share, "must be between 0 and 100"))
	}
	if m.Fraction == nil {
		return
	}
	if of := ptr.Deref(m.Fraction.Denominator, all); of < 1 || m.Fraction.Numerator < 0 || m.Fraction.Numerator > of {
		c.add(field.Invalid(at.Child("fraction", "numerator"), m.Fraction.Numerator,
			"must be between 0 and the denominator"))
	}
	if m.Percent != nil {
		c.add(field.Forbidden(at.Child("fraction"), "says the same as percent: remove one of them"))
	}
}
