package router

import (
	"cmp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

// The ports for which servers compute the Hosts of Ingresses.
const (
	httpPort  = 80
	httpsPort = 443
)

// hostMatch holds the virtual hosts whose rules apply to a name on a port.
type hostMatch struct {
	vhost  *virtualHost            // nil if the port does not serve the name
	onPort map[string]*virtualHost // all virtual hosts of the port, for Host.FallbackLimit
	// ingressRules holds Ingress rules for the name that come from another port and also apply on this port. It is nil
	// if there are none, or if vhost already has them.
	ingressRules *virtualHost
}

// hostsFor returns the virtual hosts for a name on a port.
//
// An Ingress does not specify a port, so clients must not be able to bypass its rules through a port that a wildcard
// host or a Gateway listener opens. The Ingress's rules apply on the HTTPS port, regardless of which object provides
// the certificate. On other Gateway ports, the rules apply only if they restrict access, because such a port is usually
// meant for a different service on the same host names. Likewise, a wildcard host on the HTTPS port is no way around a
// guarded IngressRoute without TLS.
func (t *routingTable) hostsFor(name string, port int32) hostMatch {
	match := hostMatch{onPort: t.vhosts[port]}
	match.vhost, _ = ingress.Find(match.onPort, name)
	if match.vhost == nil || port == httpPort || match.vhost.ingresses != nil && match.vhost.Name == name {
		return match
	}
	named := t.vhosts[httpPort][name]
	if port == httpsPort && match.vhost.Name != name && named != nil && named.traefikGuards != nil {
		match.ingressRules = named.traefikGuards
		return match
	}
	plain, ok := ingress.Find(t.ingresses, name)
	if !ok || !takesPrecedence(plain, match.vhost) {
		return match
	}
	full := plain // plain may only redirect to HTTPS
	if secure := t.vhosts[httpsPort][plain.Name]; secure != nil && secure.ingresses != nil {
		full = secure
	}
	if port != httpsPort && (plain.Name == ingress.AnyHost || !full.ingresses.restrictsAccess()) {
		return match
	}
	match.ingressRules = plain.ingresses
	if match.vhost.TLS != nil {
		match.ingressRules = full.ingresses
	}
	return match
}

// hostsAfterRedirect returns the virtual hosts that a route redirects to, if it only switches to HTTPS. r may be nil.
func (t *routingTable) hostsAfterRedirect(r *route, name string) hostMatch {
	if r == nil || !r.redirectsToHTTPS() {
		return hostMatch{}
	}
	return t.hostsFor(name, cmp.Or(r.Filters.Redirect.Port, httpsPort))
}

func (r *route) redirectsToHTTPS() bool {
	to := r.Filters.Redirect
	return to != nil && to.Scheme == "https" && to.Host == "" && to.Path == nil
}

// takesPrecedence reports whether the virtual host of an Ingress is at least as specific as other, and has rules that
// other lacks. Both virtual hosts serve the same name.
func takesPrecedence(ingressHost, other *virtualHost) bool {
	if ingressHost.Name == other.Name {
		return other.ingresses == nil
	}
	isWildcard := strings.HasPrefix(other.Name, "*")
	return isWildcard && ingressHost.Name != ingress.AnyHost
}

// ingressRoutesOnly returns a virtual host with only the routes that come from Ingresses, or nil if no Ingress names
// the host.
func (v *virtualHost) ingressRoutesOnly() *virtualHost {
	if v.FallbackLimit == "" && !slices.ContainsFunc(v.routes, route.isFromTraefik) { // only Ingresses contribute to it
		return v
	}
	return v.withRoutesOf("Ingress")
}

func (r route) isFromTraefik() bool { return r.Origin.Kind == "IngressRoute" }

// withRoutesOf returns a virtual host with only the routes that come from some kinds, or nil if there are none.
func (v *virtualHost) withRoutesOf(kinds ...string) *virtualHost {
	filtered := &virtualHost{Host: v.Host}
	for _, r := range v.routes {
		if slices.Contains(kinds, r.Origin.Kind) {
			filtered.routes = append(filtered.routes, r)
			filtered.guarded = filtered.guarded || r.mayBeGuarded()
		}
	}
	if len(filtered.routes) == 0 {
		return nil
	}
	return filtered
}

// restrictsAccess reports whether any route serves only certain clients.
func (v *virtualHost) restrictsAccess() bool {
	return v.guarded && slices.ContainsFunc(v.routes, func(r route) bool { return r.restrictsAccess() })
}

// mayBeGuarded reports whether findRoute may return a guarded route, or a redirect to an HTTPS route that may be
// guarded.
func (m hostMatch) mayBeGuarded() bool {
	if m.vhost.guarded || m.ingressRules != nil && m.ingressRules.guarded {
		return true
	}
	for broader := range m.fallbacks {
		if broader.guarded {
			return true
		}
	}
	return false
}

// findRoute returns the virtual host for a request with this decoded path, and the rule that matches it. Either may be
// nil.
func (m hostMatch) findRoute(x *exchange, path string) (*virtualHost, *route) {
	if m.vhost == nil {
		return nil, nil
	}
	if m.ingressRules == nil {
		return m.vhost, m.findRouteOnPort(x, path)
	}
	ingressRoute := m.ingressRules.findRoute(x, path)
	if m.ingressRules.Name == m.vhost.Name && ingressRoute != nil { // other routes serve the same host
		other := m.vhost.findRoute(x, path)
		if other != nil && ingress.Precedes(other.Rule, ingressRoute.Rule, m.vhost.Name) {
			return m.vhost, other
		}
	}
	if ingressRoute != nil || m.ingressRules.Name != m.vhost.Name && m.ingressRules.FallbackLimit == "" {
		return m.ingressRules, ingressRoute
	}
	return m.vhost, m.findRouteOnPort(x, path)
}

// findRouteOnPort returns the first rule of the port's own virtual hosts that matches.
func (m hostMatch) findRouteOnPort(x *exchange, path string) *route {
	if found := m.vhost.findRoute(x, path); found != nil {
		return found
	}
	for broader := range m.fallbacks {
		if found := broader.findRoute(x, path); found != nil {
			return found
		}
	}
	return nil
}

// fallbacks yields increasingly broad wildcard virtual hosts, up to Host.FallbackLimit.
func (m hostMatch) fallbacks(yield func(*virtualHost) bool) {
	if m.vhost.FallbackLimit == "" || m.vhost.FallbackLimit == m.vhost.Name {
		return
	}
	for name := range ingress.BroaderHosts(m.vhost.Name) {
		if broader := m.onPort[name]; broader != nil && !yield(broader) || name == m.vhost.FallbackLimit {
			return
		}
	}
}
