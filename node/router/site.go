package router

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/textproto"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/ingress"
)

// site is a Host compiled for serving requests. It is immutable.
type site struct {
	*ingress.Host
	routes       []route
	certificates []*certificate
	problems     []string
}

// route is a compiled Rule.
type route struct {
	*ingress.Rule
	path     *regexp.Regexp // nil unless Match.Path is a Regex
	headers  []value
	query    []value
	backends []backend
	weights  int32 // sum of the backends' weights
	mirrors  []backend
	users    *users // nil unless the rule asks for a name and a password
}

// value is the condition that a header or query parameter must meet.
type value struct {
	name, exact string
	regex       *regexp.Regexp // if set, used instead of exact
}

// backend is a Backend with its Service.
type backend struct {
	*ingress.Backend
	service *service
}

// maker compiles Hosts into sites. Its fields resolve their references.
type maker struct {
	service     func(ServiceName) *service
	certificate func(ingress.Secret) *certificate
	users       func(*ingress.BasicAuth) *users
}

// site compiles a Host. A rule that does not compile is left out and listed in the site's problems.
func (m maker) site(host *ingress.Host) *site {
	s := &site{Host: host}
	for i := range host.Rules {
		r, err := m.route(&host.Rules[i])
		if err != nil {
			from := host.Rules[i].Origin
			s.problems = append(s.problems, fmt.Sprintf("%s: a rule of %s %s/%s cannot be carried out: %v",
				host.Name, from.Kind, from.Namespace, from.Name, err))
			continue
		}
		s.routes = append(s.routes, r)
	}
	if host.TLS != nil {
		for _, secret := range host.TLS.Certificates {
			s.certificates = append(s.certificates, m.certificate(secret))
		}
	}
	return s
}

func (m maker) route(rule *ingress.Rule) (r route, err error) {
	r.Rule = rule
	if rule.Match.Path.Type == ingress.Regex {
		if r.path, err = regexp.Compile(rule.Match.Path.Value); err != nil {
			return r, err
		}
	}
	if r.headers, err = values(rule.Match.Headers); err != nil {
		return r, err
	}
	for i := range r.headers {
		r.headers[i].name = textproto.CanonicalMIMEHeaderKey(r.headers[i].name)
	}
	if r.query, err = values(rule.Match.Query); err != nil {
		return r, err
	}
	for i := range rule.Backends {
		r.backends = append(r.backends, m.backend(&rule.Backends[i]))
		r.weights += rule.Backends[i].Weight
	}
	for i := range rule.Filters.Mirrors {
		r.mirrors = append(r.mirrors, m.backend(&rule.Filters.Mirrors[i].Backend))
	}
	if rule.Limits.BasicAuth != nil {
		r.users = m.users(rule.Limits.BasicAuth)
	}
	return r, nil
}

func (m maker) backend(b *ingress.Backend) backend {
	return backend{Backend: b, service: m.service(ServiceName{Namespace: b.Namespace, Name: b.Service})}
}

func values(all []ingress.Value) (compiled []value, err error) {
	for _, v := range all {
		next := value{name: v.Name, exact: v.Value}
		if v.Regex {
			if next.regex, err = regexp.Compile("^(?:" + v.Value + ")$"); err != nil {
				return nil, err
			}
		}
		compiled = append(compiled, next)
	}
	return compiled, nil
}

func (v *value) matches(actual string, present bool) bool {
	switch {
	case !present:
		return false
	case v.regex != nil:
		return v.regex.MatchString(actual)
	}
	return actual == v.exact
}

// find returns the first route that matches a request, or nil. path is the request's cleaned path.
func (s *site) find(in *http.Request, path string) *route {
	var query url.Values
	for i := range s.routes {
		r := &s.routes[i]
		if !r.matchesPath(path) || r.Match.Method != "" && r.Match.Method != in.Method || !r.matchesHeaders(in) {
			continue
		}
		if len(r.query) > 0 && query == nil {
			query = in.URL.Query()
		}
		if r.matchesQuery(query) {
			return r
		}
	}
	return nil
}

func (r *route) matchesPath(path string) bool {
	want := r.Match.Path.Value
	switch r.Match.Path.Type {
	case ingress.Exact:
		return path == want
	case ingress.Prefix:
		return want == "/" || strings.HasPrefix(path, want) && (len(path) == len(want) || path[len(want)] == '/')
	case ingress.Regex:
		return r.path.MatchString(path)
	}
	return true
}

func (r *route) matchesHeaders(in *http.Request) bool {
	return !slices.ContainsFunc(r.headers, func(v value) bool {
		all, present := in.Header[v.name]
		if v.name == "Host" { // net/http moves it to Request.Host
			all, present = []string{in.Host}, true
		}
		return !v.matches(strings.Join(all, ","), present)
	})
}

func (r *route) matchesQuery(query url.Values) bool {
	return !slices.ContainsFunc(r.query, func(v value) bool { return !v.matches(query.Get(v.name), query.Has(v.name)) })
}

// choose picks a backend at random by weight. It returns nil if all weights are 0.
func (r *route) choose() *backend {
	if r.weights <= 0 {
		return nil
	}
	if len(r.backends) == 1 {
		return &r.backends[0]
	}
	drawn := rand.Int32N(r.weights)
	for i := range r.backends {
		if drawn -= r.backends[i].Weight; drawn < 0 {
			return &r.backends[i]
		}
	}
	return nil
}

// cleaned returns a path as a backend is likely to understand it: without empty elements, "." and "..". Otherwise
// /a/../b would bypass the rules for /b.
func cleaned(p string) string {
	if !strings.Contains(p, "//") && !strings.Contains(p, "/.") && strings.HasPrefix(p, "/") {
		return p
	}
	clean := path.Clean("/" + p)
	isDir := strings.HasSuffix(p, "/") || strings.HasSuffix(p, "/.") || strings.HasSuffix(p, "/..")
	if isDir && clean != "/" {
		clean += "/"
	}
	return clean
}
