package router

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"net/http"
	"net/textproto"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

// virtualHost is a Host compiled for serving requests. It is immutable.
type virtualHost struct {
	*ingress.Host
	routes       []route
	certificates []*certificate
	problems     []string
	// ingresses holds only the routes that come from Ingresses. It is nil if no Ingress names this host.
	ingresses *virtualHost
	// traefikGuards is like ingresses, with the routes of IngressRoutes. It is nil if none of those is guarded.
	traefikGuards *virtualHost
	guarded       bool // a route may reject some requests; see route.mayBeGuarded
}

// route is a compiled Rule.
type route struct {
	*ingress.Rule
	host          *ingress.Host  // the Host that has the rule
	path          *regexp.Regexp // nil unless Match.Path is a Regex
	literalPrefix string         // literal text at the start of the path regex, if the regex ignores case
	headers       []valueMatcher
	query         []valueMatcher
	backends      []backend
	totalWeight   int32 // sum of the backends' weights
	mirrors       []backend
	users         *basicAuthUsers // nil unless the rule requires basic authentication
	condition     condition       // nil if the rule has none
	middlewares   []middleware
	maxBody       int64 // the lowest limit of the rule and its middlewares; 0 for none
}

// valueMatcher is the condition that a header or query parameter must meet.
type valueMatcher struct {
	name, exact string
	regex       *regexp.Regexp // if set, used instead of exact
}

// backend is a Backend with its Service.
type backend struct {
	*ingress.Backend
	service *service
}

// hostCompiler compiles Hosts into virtual hosts. Its fields resolve their references.
type hostCompiler struct {
	service     func(ServiceName) *service
	certificate func(ingress.Secret) *certificate
	users       func(*ingress.BasicAuth) *basicAuthUsers
}

// compileHost compiles a Host. A rule that does not compile is skipped and listed in the virtual host's problems.
func (c hostCompiler) compileHost(host *ingress.Host) *virtualHost {
	vhost := &virtualHost{Host: host}
	for i := range host.Rules {
		r, err := c.compileRoute(&host.Rules[i])
		if err != nil {
			origin := host.Rules[i].Origin
			vhost.problems = append(vhost.problems, fmt.Sprintf("%s: a rule of %s %s/%s is invalid: %v",
				host.Name, origin.Kind, origin.Namespace, origin.Name, err))
			continue
		}
		r.host = host
		vhost.routes = append(vhost.routes, r)
		vhost.guarded = vhost.guarded || r.mayBeGuarded()
	}
	vhost.ingresses = vhost.ingressRoutesOnly()
	if slices.ContainsFunc(vhost.routes, func(r route) bool { return r.isFromTraefik() && r.restrictsAccess() }) {
		vhost.traefikGuards = vhost.withRoutesOf("Ingress", "IngressRoute")
	}
	if host.TLS != nil {
		for _, secret := range host.TLS.Certificates {
			vhost.certificates = append(vhost.certificates, c.certificate(secret))
		}
	}
	return vhost
}

// dotMatchesNewline makes "." match a newline, too. Otherwise %0A would get a request past the rule for /admin/.*.
const dotMatchesNewline = "(?s)"

func (c hostCompiler) compileRoute(rule *ingress.Rule) (r route, err error) {
	r.Rule = rule
	if rule.Match.Path.Type == ingress.Regex {
		if r.path, err = regexp.Compile(dotMatchesNewline + rule.Match.Path.Value); err != nil {
			return r, err
		}
		r.literalPrefix = caseInsensitivePrefix(rule.Match.Path.Value)
	}
	if r.headers, err = compileMatchers(rule.Match.Headers); err != nil {
		return r, err
	}
	for i := range r.headers {
		r.headers[i].name = textproto.CanonicalMIMEHeaderKey(r.headers[i].name)
	}
	if r.query, err = compileMatchers(rule.Match.Query); err != nil {
		return r, err
	}
	for i := range rule.Backends {
		r.backends = append(r.backends, c.compileBackend(&rule.Backends[i]))
		r.totalWeight += rule.Backends[i].Weight
	}
	for i := range rule.Filters.Mirrors {
		r.mirrors = append(r.mirrors, c.compileBackend(&rule.Filters.Mirrors[i].Backend))
	}
	if rule.Limits.BasicAuth != nil {
		r.users = c.users(rule.Limits.BasicAuth)
	}
	r.maxBody = rule.Limits.Body
	for i := range rule.Middlewares {
		r.middlewares = append(r.middlewares, c.compileMiddleware(&rule.Middlewares[i]))
		if limit := rule.Middlewares[i].MaxBody; limit > 0 && (r.maxBody == 0 || limit < r.maxBody) {
			r.maxBody = limit
		}
	}
	if rule.Match.Condition != nil {
		if r.condition, err = compileCondition(rule.Match.Condition); err != nil {
			r.condition = nil // skipping the rule could send its requests to one without guards
			r.middlewares = []middleware{{Middleware: &ingress.Middleware{}}}
		}
	}
	return r, nil
}

// caseInsensitivePrefix returns the literal text at the start of an Ingress's path expression, as written. It returns
// "" for all other expressions.
func caseInsensitivePrefix(expression string) string {
	written, ignoresCase := strings.CutPrefix(expression, ingress.Anchored)
	compiled, err := regexp.Compile(written)
	if !ignoresCase || err != nil {
		return ""
	}
	literal, _ := compiled.LiteralPrefix()
	return literal
}

// withPatternCase returns a decoded path whose start is in the same case as in the route's expression.
func (r *route) withPatternCase(path string) string {
	runes := []rune(path)
	if n := len([]rune(r.literalPrefix)); n <= len(runes) && strings.EqualFold(string(runes[:n]), r.literalPrefix) {
		return r.literalPrefix + string(runes[n:])
	}
	return path
}

func (c hostCompiler) compileBackend(b *ingress.Backend) backend {
	return backend{Backend: b, service: c.service(ServiceName{Namespace: b.Namespace, Name: b.Service})}
}

func compileMatchers(all []ingress.Value) (compiled []valueMatcher, err error) {
	for _, v := range all {
		next := valueMatcher{name: v.Name, exact: v.Value}
		if v.Regex {
			if next.regex, err = regexp.Compile("^(?:" + v.Value + ")$"); err != nil {
				return nil, err
			}
		}
		compiled = append(compiled, next)
	}
	return compiled, nil
}

func (v *valueMatcher) matches(actual string, present bool) bool {
	switch {
	case !present:
		return false
	case v.regex != nil:
		return v.regex.MatchString(actual)
	}
	return actual == v.exact
}

// findRoute returns the first route that matches a request, or nil. path is the request's decoded path.
func (v *virtualHost) findRoute(x *exchange, path string) *route {
	in := x.in
	for i := range v.routes {
		r := &v.routes[i]
		if !r.matchesPath(path) || r.Match.Method != "" && r.Match.Method != in.Method || !r.matchesHeaders(in) {
			continue
		}
		if r.matchesQuery(in.URL.RawQuery) && (r.condition == nil || r.condition(x, path)) {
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
	case ingress.Begins:
		return strings.HasPrefix(path, want)
	case ingress.Regex:
		return r.path.MatchString(path)
	}
	return true
}

func (r *route) matchesHeaders(in *http.Request) bool {
	return !slices.ContainsFunc(r.headers, func(v valueMatcher) bool {
		all, present := in.Header[v.name]
		if v.name == "Host" { // net/http moves it to Request.Host
			all, present = []string{in.Host}, true
		}
		return !v.matches(strings.Join(all, ","), present)
	})
}

func (r *route) matchesQuery(query string) bool {
	return !slices.ContainsFunc(r.query, func(v valueMatcher) bool { return !v.matches(queryParameter(query, v.name)) })
}

// queryParameter returns the first value of a query parameter.
func queryParameter(query, name string) (value string, present bool) {
	for value := range queryValues(query, name) {
		return value, true
	}
	return "", false
}

// queryValues yields the values of a query parameter. url.ParseQuery would skip a parameter with a semicolon or an
// invalid escape, but the backend still receives it.
func queryValues(query, name string) iter.Seq[string] {
	decode := func(text string) string { return ingress.Decode(strings.ReplaceAll(text, "+", " ")) }
	return func(yield func(string) bool) {
		for pair := range strings.SplitSeq(query, "&") {
			if key, value, _ := strings.Cut(pair, "="); decode(key) == name && !yield(decode(value)) {
				return
			}
		}
	}
}

// pickBackend picks a backend at random by weight. It returns nil if all weights are 0.
func (r *route) pickBackend() *backend {
	if r.totalWeight <= 0 {
		return nil
	}
	if len(r.backends) == 1 {
		return &r.backends[0]
	}
	drawn := rand.Int32N(r.totalWeight)
	for i := range r.backends {
		drawn -= r.backends[i].Weight
		if drawn < 0 {
			return &r.backends[i]
		}
	}
	return nil
}
