package rules

import (
	"cmp"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// authSettings holds the parsed annotations for ingress-nginx' external authentication.
type authSettings struct {
	ingress.ForwardAuth
	redirectParameter string
}

// authTuning lists the annotations that only make external authentication faster. They have no effect.
var authTuning = []string{
	"auth-cache-key", "auth-cache-duration",
	"auth-keepalive", "auth-keepalive-requests", "auth-keepalive-share-vars", "auth-keepalive-timeout",
}

// authReaders holds the readers of the annotations that need auth-url.
var authReaders = map[string]annotationReader{
	"auth-url":    func(s *settings, value string) string { s.auth.URL = value; return checkVariables(value) },
	"auth-signin": func(s *settings, value string) string { s.auth.SignIn = value; return checkVariables(value) },
	"auth-method": oneOf(func(s *settings) *string { return &s.auth.Method },
		"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"),
	"auth-signin-redirect-param": func(s *settings, value string) string {
		s.auth.redirectParameter = url.QueryEscape(value)
		return ""
	},
	"auth-request-redirect": func(s *settings, value string) string {
		return s.auth.set("X-Auth-Request-Redirect", value)
	},
	"auth-always-set-cookie": func(s *settings, value string) string { return readBool(&s.auth.AlwaysCookies, value) },
	"auth-response-headers":  readAuthHeaders,
	"auth-snippet":           readAuthSnippet,
}

// readerOf returns the reader of an annotation without nginxPrefix, or nil.
func readerOf(name string) annotationReader {
	if slices.Contains(authTuning, name) {
		return func(*settings, string) string { return "" }
	}
	if read := authReaders[name]; read != nil {
		return read
	}
	return annotationReaders[name]
}

func checkVariables(text string) (problem string) {
	ingress.ExpandVariables(text, func(name string) string {
		if !ingress.IsVariable(name) {
			problem = "has a variable that is not supported: use $http_NAME or $" +
				strings.Join(ingress.Variables, ", $")
		}
		return ""
	})
	return problem
}

func readAuthHeaders(s *settings, value string) string {
	s.auth.ResponseHeaders = commaList(value)
	for _, name := range s.auth.ResponseHeaders {
		if !httpguts.ValidHeaderFieldName(name) {
			return "must be a comma-separated list of headers, such as Remote-User,Remote-Groups"
		}
	}
	return ""
}

// setHeaderDirective matches a proxy_set_header directive or a comment at the start of a snippet.
var setHeaderDirective = regexp.MustCompile(
	`^\s*(?:#.*|proxy_set_header\s+([\w-]+)\s+(?:"([^"\\\n]*)"|'([^'\\\n]*)'|([^\s;"'\\]+))\s*;)\s*`)

func readAuthSnippet(s *settings, value string) string {
	for value != "" {
		parts := setHeaderDirective.FindStringSubmatch(value)
		if parts == nil {
			return "may contain only proxy_set_header directives: remove the others"
		}
		value = value[len(parts[0]):]
		if parts[1] == "" {
			continue
		}
		if problem := s.auth.set(parts[1], parts[2]+parts[3]+parts[4]); problem != "" {
			return problem
		}
	}
	return ""
}

// set adds a header for the authentication service.
func (a *authSettings) set(name, value string) (problem string) {
	a.Set = append(a.Set, ingress.Header{Name: name, Value: value})
	return checkVariables(value)
}

// authProblem returns what is wrong with auth-url, or "".
func (s *settings) authProblem(ing *networkingv1.Ingress) string {
	if _, set := ing.Annotations[object.AuthURLAnnotation]; !set {
		return ""
	}
	for _, host := range Hosts(ing) {
		if _, problem := s.auth.forHost(ing.Namespace, host); problem != "" {
			return problem
		}
	}
	return ""
}

// urlAuthority matches the start of a URL, up to its path or query.
var urlAuthority = regexp.MustCompile(`^[^/]*//[^/?]*`)

// forHost returns the authentication for one host of an Ingress. Clients must not choose who authenticates them, so the
// variables before the URL's path are replaced here.
func (a *authSettings) forHost(namespace, host string) (_ *ingress.ForwardAuth, problem string) {
	auth := a.ForwardAuth
	auth.Nginx, auth.Method = true, cmp.Or(a.Method, http.MethodGet)
	authority := urlAuthority.FindString(a.URL)
	auth.URL = ingress.ExpandVariables(authority, func(name string) string {
		if !strings.HasSuffix(name, "host") || strings.Contains(host, "*") {
			problem = "may have no variable before its path, except $host if no rule has a wildcard or lacks a host"
		}
		return host
	}) + a.URL[len(authority):]
	if problem != "" {
		return nil, problem
	}
	var err error
	if auth.Backend, err = ingress.AuthBackend(auth.URL, namespace); err != nil {
		return nil, err.Error()
	}
	parameter := cmp.Or(a.redirectParameter, "rd") + "="
	if _, query, has := strings.Cut(a.SignIn, "?"); a.SignIn != "" && !strings.Contains("&"+query, "&"+parameter) {
		separator := map[bool]string{false: "?", true: "&"}[has]
		auth.SignIn += separator + parameter + "$scheme://$http_host$escaped_request_uri"
	}
	return &auth, ""
}

// middlewares returns the middlewares of an Ingress for one of its hosts.
func (s *settings) middlewares(ing *networkingv1.Ingress, host string) []ingress.Middleware {
	if _, set := ing.Annotations[object.AuthURLAnnotation]; !set {
		return s.traefik.middlewares
	}
	auth, _ := s.auth.forHost(ing.Namespace, host) // if it is nil, routers reject every request
	step := ingress.Middleware{Name: "auth-url of " + ing.Namespace + "." + ing.Name, ForwardAuth: auth}
	return append([]ingress.Middleware{step}, s.traefik.middlewares...)
}
