package traefik

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik/config"
)

func (t *translator) headers(h *config.Headers) (steps []ingress.Middleware) {
	if h.SSLRedirect || h.SSLTemporaryRedirect {
		redirect := &ingress.URLRedirect{Scheme: "https", Permanent: !h.SSLTemporaryRedirect}
		steps = append(steps, ingress.Middleware{Redirect: redirect})
	}
	edit := &ingress.HeaderEdit{
		Request:  t.customHeaders("headers.customRequestHeaders", h.CustomRequestHeaders),
		Response: append(t.customHeaders("headers.customResponseHeaders", h.CustomResponseHeaders), security(h)...),
	}
	if h.STSSeconds > 0 {
		edit.HSTS = "max-age=" + strconv.FormatInt(h.STSSeconds, 10) +
			textIf(h.STSIncludeSubdomains, "; includeSubDomains") + textIf(h.STSPreload, "; preload")
		if h.ForceSTSHeader {
			edit.Response = append(edit.Response, ingress.Header{Name: "Strict-Transport-Security", Value: edit.HSTS})
		}
	}
	if origins := h.AccessControlAllowOriginList; len(origins) > 0 {
		edit.CORS = &ingress.CORS{
			Origins: origins,
			Methods: h.AccessControlAllowMethods,
			Headers: h.AccessControlAllowHeaders,
			Expose:  h.AccessControlExposeHeaders,
			// Traefik sends * literally, so browsers do not allow credentials. Routers send the origin instead.
			Credentials: h.AccessControlAllowCredentials && !slices.Contains(origins, "*"),
			MaxAge:      h.AccessControlMaxAge,
		}
	}
	return append(steps, ingress.Middleware{Headers: edit})
}

func (t *translator) customHeaders(field string, values map[string]string) (headers []ingress.Header) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		at, value := field+"["+name+"]", strings.TrimSpace(values[name])
		t.headerName(at, name)
		t.require(at, httpguts.ValidHeaderFieldValue(value), "must be a single line")
		headers = append(headers, ingress.Header{Name: name, Value: value})
	}
	return headers
}

// security returns the response headers that have settings of their own.
func security(h *config.Headers) []ingress.Header {
	all := []ingress.Header{
		{Name: "X-Frame-Options", Value: cmp.Or(h.CustomFrameOptionsValue, textIf(h.FrameDeny, "DENY"))},
		{Name: "X-Content-Type-Options", Value: textIf(h.ContentTypeNosniff, "nosniff")},
		{Name: "X-Xss-Protection", Value: cmp.Or(h.CustomBrowserXSSValue, textIf(h.BrowserXSSFilter, "1; mode=block"))},
		{Name: "Content-Security-Policy", Value: h.ContentSecurityPolicy},
		{Name: "Content-Security-Policy-Report-Only", Value: h.ContentSecurityPolicyReportOnly},
		{Name: "Referrer-Policy", Value: h.ReferrerPolicy},
		{Name: "Permissions-Policy", Value: h.PermissionsPolicy},
		{Name: "Feature-Policy", Value: h.FeaturePolicy},
	}
	for i := range all {
		all[i].Value = strings.Join(strings.Fields(all[i].Value), " ") // policies are often written on several lines
	}
	return slices.DeleteFunc(all, func(h ingress.Header) bool { return h.Value == "" })
}

func textIf(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}
