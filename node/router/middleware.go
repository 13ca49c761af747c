package router

import (
	"crypto/sha256"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unique"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/node/network/relay"
)

// middleware is a compiled ingress.Middleware.
type middleware struct {
	*ingress.Middleware
	patterns []*regexp.Regexp // those of Path or Redirect, or the ResponseHeadersRegex of ForwardAuth
	users    *basicAuthUsers  // for Login
	auth     *backend         // for a ForwardAuth with a Backend
}

// compileMiddleware compiles a middleware. One that does not compile rejects every request.
func (c hostCompiler) compileMiddleware(m *ingress.Middleware) middleware {
	compiled := middleware{Middleware: m}
	var expressions []string
	switch {
	case m.Login != nil:
		compiled.users = c.users(&m.Login.BasicAuth)
	case m.Path != nil:
		expressions = m.Path.Patterns
	case m.Redirect != nil:
		expressions = []string{m.Redirect.Regex}
	case m.ForwardAuth != nil:
		if b := m.ForwardAuth.Backend; b != nil {
			compiled.auth = new(c.compileBackend(b))
		}
		if expression := m.ForwardAuth.ResponseHeadersRegex; expression != "" {
			expressions = []string{expression}
		}
	}
	for _, expression := range expressions {
		pattern, err := regexp.Compile(expression)
		if err != nil {
			return middleware{Middleware: &ingress.Middleware{Name: m.Name}}
		}
		compiled.patterns = append(compiled.patterns, pattern)
	}
	return compiled
}

// isGuard reports whether a middleware restricts access or limits requests.
func (m *middleware) isGuard() bool { return m.RestrictsAccess() || m.Quota != nil }

// passMiddlewares runs the middlewares of the request's route in order. Before that, it runs the guards among those of
// the other routes that the path may belong to. If one of them responds, passMiddlewares returns false.
func (x *exchange) passMiddlewares(others []*route) bool {
	own := x.route.middlewares
	if len(own) > 0 && !x.normalizePath() {
		x.respond(http.StatusBadRequest)
		return false
	}
	x.editedPath = x.rawPath
	for _, r := range others {
		for i := range r.middlewares {
			m := &r.middlewares[i]
			isOwn := slices.ContainsFunc(own, func(o middleware) bool { return o.Name == m.Name })
			if m.isGuard() && !isOwn && !x.pass(r, m) {
				return false
			}
		}
	}
	for i := range own {
		if !x.pass(x.route, &own[i]) {
			return false
		}
	}
	return true
}

// pass runs a middleware of a route. It returns false if the middleware has responded.
func (x *exchange) pass(r *route, m *middleware) bool {
	require := func(ok bool, status int) bool {
		if !ok {
			x.respond(status)
		}
		return ok
	}
	switch {
	case m.AllowList != nil:
		return require(prefixesContain(m.AllowList.Sources, x.clientAt(m.AllowList.Client)), m.AllowList.Status)
	case m.Login != nil:
		return x.logIn(m)
	case m.ForwardAuth != nil:
		return authRequest{x}.forwardAuth(m)
	case m.Quota != nil:
		return require(x.withinQuota(r, m), http.StatusTooManyRequests)
	case m.Redirect != nil:
		return !x.redirectURL(m)
	case m.Path != nil:
		return require(x.editPath(m), http.StatusBadRequest)
	case m.Headers != nil:
		return x.editHeaders(m.Headers)
	case m.Compress != nil:
		x.compress = m.Compress
		return true
	case m.MaxBody > 0:
		return true // admit enforces route.maxBody
	}
	x.isForBackend = true // the host's health must show it
	return require(false, http.StatusInternalServerError)
}

// clientAt returns the client's address according to hop. It is the zero address if there is none.
func (x *exchange) clientAt(hop ingress.ClientHop) netip.Addr {
	if hop.Depth == 0 && len(hop.Skip) == 0 {
		return x.client
	}
	if !x.viaTrustedProxy {
		return netip.Addr{}
	}
	entries := strings.Split(strings.Join(x.in.Header["X-Forwarded-For"], ","), ",")
	for i, text := range slices.Backward(entries) {
		address, _ := parseHop(strings.TrimSpace(text)) // an invalid entry gives the zero address
		if len(entries)-i == hop.Depth || hop.Depth == 0 && !prefixesContain(hop.Skip, address) {
			return address
		}
	}
	return netip.Addr{}
}

func (x *exchange) logIn(m *middleware) bool {
	if !x.checkPassword(m.users, m.Login.Realm) {
		return false
	}
	if name, _, _ := x.in.BasicAuth(); m.Login.UserHeader != "" {
		x.setRequestHeader(m.Login.UserHeader, name)
	}
	if m.Login.RemoveHeader {
		x.setRequestHeader("Authorization")
	}
	return true
}

// withinQuota counts the request, and reports whether it is within the limits of a middleware.
func (x *exchange) withinQuota(r *route, m *middleware) bool {
	q, origin := m.Quota, r.Origin
	origin.Name += " " + m.Name
	key := clientKey{origin: unique.Make(origin), address: relay.CountedAs(x.clientAt(q.Client))}
	switch {
	case q.ByHeader != "":
		key.address = hashAsAddress(x.requestHeader(q.ByHeader))
	case q.ByHost:
		key.address = hashAsAddress(x.hostname)
	case !key.address.IsValid():
		key.address = relay.CountedAs(x.client)
	}
	limiter := x.router.rateLimiter
	if q.Concurrent == 0 {
		return limiter.take(key, q, x.start)
	}
	if !limiter.acquire(key, &ingress.Rate{Connections: q.Concurrent}, x.start) {
		return false
	}
	x.cleanups = append(x.cleanups, func() { limiter.release(key) })
	return true
}

// hashAsAddress returns a key of fixed size for text from a client.
func hashAsAddress(text string) netip.Addr {
	sum := sha256.Sum256([]byte(text))
	return netip.AddrFrom16([16]byte(sum[:]))
}

// redirectURL responds with a redirect if the middleware asks for one, and reports whether it did.
func (x *exchange) redirectURL(m *middleware) bool {
	to := m.Redirect
	current := x.scheme() + "://" + x.authority() + x.requestURI()
	location := current
	switch {
	case to.Scheme == "":
		location = m.patterns[0].ReplaceAllString(current, to.Replacement)
	case to.Scheme != x.scheme():
		location = to.Scheme + "://" + joinHostPort(x.hostname, to.Port, to.Scheme) + x.requestURI()
	}
	if location == current {
		return false
	}
	status, keepsMethod := http.StatusFound, http.StatusTemporaryRedirect
	if to.Permanent {
		status, keepsMethod = http.StatusMovedPermanently, http.StatusPermanentRedirect
	}
	if x.in.Method != http.MethodGet {
		status = keepsMethod
	}
	x.Header().Set("Location", location)
	x.respond(status)
	return true
}

// authority returns the host name that has chosen the route, with the port that the client has named. The Host header
// may spell it in a way that an authentication service does not recognize.
func (x *exchange) authority() string {
	port, _ := strconv.ParseUint(x.in.Host[strings.LastIndexByte(x.in.Host, ':')+1:], 10, 16) // 0 if there is none
	return joinHostPort(x.hostname, int32(port), x.scheme())
}

// requestURI returns the path and the query, as the middlewares so far have left them.
func (x *exchange) requestURI() string {
	if x.in.URL.RawQuery == "" {
		return x.editedPath
	}
	return x.editedPath + "?" + x.in.URL.RawQuery
}

// hasRedirectToHTTPS reports whether a middleware of the route redirects plain HTTP to HTTPS.
func (r *route) hasRedirectToHTTPS() bool {
	return slices.ContainsFunc(r.middlewares, func(m middleware) bool {
		return m.Redirect != nil && m.Redirect.Scheme == "https"
	})
}
