package router

import (
	"cmp"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// admit checks a request against the limits and middlewares of its route, and against the guards of every route that a
// backend might think it belongs to. If it rejects the request, it responds and returns false.
func (x *exchange) admit(t *routingTable, hosts hostMatch) bool {
	routes, ok := x.guardsFor(t, hosts)
	if !ok {
		x.respond(http.StatusBadRequest)
		return false
	}
	if !x.passesRateLimits(routes) { // before authentication, so that failed logins count
		x.respond(http.StatusServiceUnavailable)
		return false
	}
	for _, r := range routes {
		if !x.authorize(r) {
			return false
		}
	}
	if !x.passMiddlewares(routes[1:]) {
		return false
	}
	if limit := x.route.maxBody; limit > 0 && x.in.ContentLength > limit {
		x.Header().Set("Connection", "close") // avoids reading the whole body
		x.respond(http.StatusRequestEntityTooLarge)
		return false
	}
	if x.in.ContentLength != 0 {
		x.in.Body = x.limitBody(x.in.Body)
	}
	return true
}

// guardsFor returns the request's route, followed by the guarded routes that match other interpretations of its path.
// ok is false in three cases: the path has too many interpretations; an interpretation matches a route that rejects all
// requests; or ".." might reach a part of the backend that no rule exposes.
func (x *exchange) guardsFor(t *routingTable, hosts hostMatch) (routes []*route, ok bool) {
	routes = []*route{x.route}
	filters := &x.route.Filters
	keepsPath := filters.Redirect == nil && (filters.Rewrite == nil || filters.Rewrite.Path == nil)
	hasDots := keepsPath && strings.Contains(x.in.URL.Path, "..") // rewritePath checks rewritten paths
	if x.route.redirectsToHTTPS() || !hasDots && !hosts.mayBeGuarded() {
		return routes, true
	}
	paths, ok := interpretations(x.rawPath)
	for _, raw := range x.route.splitPaths(x.rawPath) {
		more, few := interpretations(raw)
		paths, ok = append(paths, more...), ok && few
	}
	if !keepsPath && x.route.path != nil {
		for _, path := range paths { // the regex may ignore case, and the rewrite hides the case from the backend
			paths = append(paths, strings.ToLower(path), x.route.withPatternCase(path))
		}
	}
	for _, path := range paths {
		if path == x.path {
			continue
		}
		_, r := hosts.findRoute(x, path)
		// A redirect to HTTPS has no guards of its own.
		_, secure := t.hostsAfterRedirect(r, x.hostname).findRoute(x, path)
		switch r = cmp.Or(secure, r); {
		case r == nil:
			ok = ok && !hasDots
		case r.isGuarded() && !slices.Contains(routes, r):
			routes = append(routes, r)
			ok = ok && !r.rejectsAll()
		}
	}
	return routes, ok
}

// isGuarded reports whether a route has a guard: an access restriction, a rate limit, or no backend.
func (r *route) isGuarded() bool {
	return r.restrictsAccess() || r.Limits.Rate != nil || r.rejectsAll() ||
		slices.ContainsFunc(r.middlewares, func(m middleware) bool { return m.isGuard() })
}

// mayBeGuarded reports whether a route is guarded, or redirects to an HTTPS route that may be guarded.
func (r *route) mayBeGuarded() bool { return r.isGuarded() || r.redirectsToHTTPS() }

// restrictsAccess reports whether a route serves only certain clients.
func (r *route) restrictsAccess() bool {
	return len(r.Limits.Sources) > 0 || r.Limits.BasicAuth != nil ||
		slices.ContainsFunc(r.middlewares, func(m middleware) bool { return m.RestrictsAccess() })
}

// rejectsAll reports whether a route rejects every request. That is how an HTTPRoute blocks a path.
func (r *route) rejectsAll() bool {
	serves := func(b backend) bool { return b.Service != "" }
	redirects := func(m middleware) bool { return m.Redirect != nil }
	return r.Filters.Redirect == nil && !slices.ContainsFunc(r.middlewares, redirects) &&
		!slices.ContainsFunc(r.backends, serves)
}

// authorize checks the client's address and password for a route. If it rejects the request, it responds and returns
// false.
func (x *exchange) authorize(r *route) bool {
	limits := &r.Limits
	if len(limits.Sources) > 0 && !prefixesContain(limits.Sources, x.client) {
		x.respond(http.StatusForbidden)
		return false
	}
	return limits.BasicAuth == nil || x.checkPassword(r.users, limits.BasicAuth.Realm)
}

// checkPassword reports whether the request is from one of the users. Otherwise it asks the client for a password.
func (x *exchange) checkPassword(users *basicAuthUsers, realm string) bool {
	if users.authenticate(x.in) {
		return true
	}
	realm = cmp.Or(realm, "Authentication Required")
	x.Header().Set("WWW-Authenticate", "Basic realm="+strconv.Quote(realm)+`, charset="UTF-8"`)
	x.respond(http.StatusUnauthorized)
	return false
}

func prefixesContain(ranges []netip.Prefix, address netip.Addr) bool {
	return slices.ContainsFunc(ranges, func(p netip.Prefix) bool { return prefixContains(p, address) })
}

// prefixContains is like p.Contains, but a range such as ::ffff:10.0.0.0/104 contains the IPv4 addresses that it maps.
func prefixContains(p netip.Prefix, address netip.Addr) bool {
	if address.Is4() && p.Addr().Is4In6() && p.Masked().Addr().Is4In6() {
		address = netip.AddrFrom16(address.As16())
	}
	return p.Contains(address)
}
