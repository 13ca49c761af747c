package kube

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// filterPart is a field of a filter. The filter's type determines which of these fields must be set.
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
		{gatewayv1.HTTPRouteFilterExtensionRef, "extensionRef", f.ExtensionRef != nil},
	}
}

// checkFilters checks the filters of a rule or of one of its backends. parent is the path of that rule or backend.
func (c *gatewayValidator) checkFilters(
	parent *field.Path, rule *gatewayv1.HTTPRouteRule, filters []gatewayv1.HTTPRouteFilter,
) {
	seen := map[gatewayv1.HTTPRouteFilterType]bool{}
	for i := range filters {
		f := &filters[i]
		at := parent.Child("filters").Index(i)
		c.checkPattern(at.Child("type"), string(f.Type), nonEmpty, "")
		for _, part := range partsOf(f) {
			switch {
			case part.set && part.kind != f.Type:
				c.add(field.Forbidden(at.Child(part.field), "may only be set in a filter of type "+string(part.kind)))
			case !part.set && part.kind == f.Type:
				c.add(field.Required(at.Child(part.field), "must be set when type is "+string(f.Type)))
			}
		}
		if seen[f.Type] && f.RequestMirror == nil && f.ExtensionRef == nil {
			c.add(field.Forbidden(at, "duplicate filter of type "+string(f.Type)+": merge the two"))
		}
		seen[f.Type] = true
		c.checkFilter(at, rule, f)
	}
	if seen[gatewayv1.HTTPRouteFilterRequestRedirect] {
		if seen[gatewayv1.HTTPRouteFilterURLRewrite] {
			c.add(field.Forbidden(parent.Child("filters"), "cannot both redirect and rewrite: remove one"))
		}
		if len(rule.BackendRefs) > 0 {
			c.add(field.Forbidden(parent.Child("backendRefs"),
				"cannot be combined with a redirect filter: remove backendRefs"))
		}
	}
}

func (c *gatewayValidator) checkFilter(at *field.Path, rule *gatewayv1.HTTPRouteRule, f *gatewayv1.HTTPRouteFilter) {
	if f.RequestHeaderModifier != nil {
		c.checkHeaderFilter(at.Child("requestHeaderModifier"), f.RequestHeaderModifier)
	}
	if f.ResponseHeaderModifier != nil {
		c.checkHeaderFilter(at.Child("responseHeaderModifier"), f.ResponseHeaderModifier)
	}
	if r := f.RequestRedirect; r != nil {
		c.checkRedirect(at.Child("requestRedirect"), rule, r)
	}
	if r := f.URLRewrite; r != nil {
		if r.Hostname != nil {
			c.checkHostname(at.Child("urlRewrite", "hostname"), string(*r.Hostname), false)
		}
		c.checkPathModifier(at.Child("urlRewrite", "path"), rule, r.Path)
	}
	if m := f.RequestMirror; m != nil {
		c.checkMirror(at.Child("requestMirror"), m)
	}
	if ref := f.ExtensionRef; ref != nil {
		c.checkPattern(at.Child("extensionRef", "group"), string(ref.Group), nonEmpty, "")
		c.checkPattern(at.Child("extensionRef", "kind"), string(ref.Kind), nonEmpty, "")
		c.checkPattern(at.Child("extensionRef", "name"), string(ref.Name), nonEmpty, "")
	}
	if f.CORS != nil {
		for i, origin := range f.CORS.AllowOrigins {
			c.checkPattern(at.Child("cors", "allowOrigins").Index(i), string(origin), originPattern,
				"must be * or an origin such as https://*.example.com")
		}
	}
}

func (c *gatewayValidator) checkHeaderFilter(at *field.Path, f *gatewayv1.HTTPHeaderFilter) {
	checkHeaders := func(name string, headers []gatewayv1.HTTPHeader) {
		for i, h := range headers {
			c.checkPattern(at.Child(name).Index(i).Child("name"), string(h.Name), headerPattern,
				"must consist of letters, digits and '-'")
			c.checkPattern(at.Child(name).Index(i).Child("value"), h.Value, nonEmpty, "")
		}
	}
	checkHeaders("set", f.Set)
	checkHeaders("add", f.Add)
	for i, name := range f.Remove {
		c.checkPattern(at.Child("remove").Index(i), name, headerPattern, "must consist of letters, digits and '-'")
	}
}

func (c *gatewayValidator) checkRedirect(
	at *field.Path, rule *gatewayv1.HTTPRouteRule, r *gatewayv1.HTTPRequestRedirectFilter,
) {
	if scheme := ptr.Deref(r.Scheme, "https"); scheme != "http" && scheme != "https" {
		c.add(field.NotSupported(at.Child("scheme"), scheme, []string{"http", "https"}))
	}
	if r.Hostname != nil {
		c.checkHostname(at.Child("hostname"), string(*r.Hostname), false)
	}
	if r.Port != nil {
		c.checkPort(at.Child("port"), *r.Port)
	}
	codes := []int{301, 302, 303, 307, 308}
	if code := ptr.Deref(r.StatusCode, codes[0]); !slices.Contains(codes, code) {
		c.add(field.Invalid(at.Child("statusCode"), code, fmt.Sprint("must be one of ", codes)))
	}
	c.checkPathModifier(at.Child("path"), rule, r.Path)
}

// checkPathModifier checks the path modifier of a redirect or a rewrite.
func (c *gatewayValidator) checkPathModifier(
	at *field.Path, rule *gatewayv1.HTTPRouteRule, m *gatewayv1.HTTPPathModifier,
) {
	if m == nil {
		return
	}
	isPrefix := len(rule.Matches) == 0 || len(rule.Matches) == 1 && (rule.Matches[0].Path == nil ||
		ptr.Deref(rule.Matches[0].Path.Type, gatewayv1.PathMatchPathPrefix) == gatewayv1.PathMatchPathPrefix)
	switch {
	case m.Type == gatewayv1.FullPathHTTPPathModifier && m.ReplaceFullPath == nil:
		c.add(field.Required(at.Child("replaceFullPath"), "must be set when type is ReplaceFullPath"))
	case m.Type == gatewayv1.PrefixMatchHTTPPathModifier && m.ReplacePrefixMatch == nil:
		c.add(field.Required(at.Child("replacePrefixMatch"), "must be set when type is ReplacePrefixMatch"))
	case m.Type != gatewayv1.FullPathHTTPPathModifier && m.Type != gatewayv1.PrefixMatchHTTPPathModifier:
		c.add(field.NotSupported(at.Child("type"), string(m.Type), []string{"ReplaceFullPath", "ReplacePrefixMatch"}))
	case m.ReplaceFullPath != nil && m.ReplacePrefixMatch != nil:
		c.add(field.Forbidden(at, "sets both replaceFullPath and replacePrefixMatch: keep the one that matches type"))
	case m.Type == gatewayv1.PrefixMatchHTTPPathModifier && !isPrefix:
		c.add(field.Invalid(at.Child("type"), string(m.Type), "requires exactly one match, of type PathPrefix"))
	}
}

func (c *gatewayValidator) checkMirror(at *field.Path, m *gatewayv1.HTTPRequestMirrorFilter) {
	c.checkBackend(at.Child("backendRef"), &m.BackendRef)
	const maxPercent = 100
	if percent := ptr.Deref(m.Percent, 0); percent < 0 || percent > maxPercent {
		c.add(field.Invalid(at.Child("percent"), percent, "must be between 0 and 100"))
	}
	if m.Fraction == nil {
		return
	}
	if denominator := ptr.Deref(m.Fraction.Denominator, maxPercent); denominator < 1 ||
		m.Fraction.Numerator < 0 || m.Fraction.Numerator > denominator {
		c.add(field.Invalid(at.Child("fraction", "numerator"), m.Fraction.Numerator,
			"must be between 0 and the denominator"))
	}
	if m.Percent != nil {
		c.add(field.Forbidden(at.Child("fraction"), "cannot be combined with percent: remove one"))
	}
}
