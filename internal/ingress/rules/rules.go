// Package rules translates Ingresses and IngressRoutes into the Hosts that routers serve. It is pure and does not use
// the store. Start at Parts and RoutePart.
package rules

import (
	"cmp"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/lists"
)

// The ports on which nodes serve the hosts of Ingresses.
const (
	HTTPPort  = 80
	HTTPSPort = 443
)

// Hosts returns the names of all Hosts that an Ingress contributes to, sorted.
func Hosts(ing *networkingv1.Ingress) []string {
	var names []string
	for i := range ing.Spec.Rules {
		names = append(names, hostName(ing.Spec.Rules[i].Host))
	}
	if len(ing.Spec.Rules) == 0 {
		names = append(names, ingress.AnyHost)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Keys returns the keys of all Hosts that an Ingress may contribute to. Some of these Hosts may not exist, because a
// host is served with TLS only if one of its Ingresses has a certificate.
func Keys(ing *networkingv1.Ingress) []string { return keysOf(Hosts(ing)) }

func keysOf(hosts []string) (keys []string) {
	for _, host := range hosts {
		keys = append(keys, ingress.Key(host, HTTPPort), ingress.Key(host, HTTPSPort))
	}
	return keys
}

// Secrets returns the names of the Secrets that routers need for an Ingress, sorted. The Secrets are in the Ingress's
// namespace.
func Secrets(ing *networkingv1.Ingress) (names []string) {
	for _, host := range Hosts(ing) {
		for _, secret := range cmp.Or(tlsOf(host, ing), &ingress.TLS{}).Certificates {
			names = append(names, secret.Name)
		}
	}
	users, _ := BasicAuthSecret(ing)
	names = append(names, users)
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "" })
}

func hostName(host string) string { return cmp.Or(host, ingress.AnyHost) }

// Parts returns what Ingresses contribute to the Hosts of one name. There is always a part for HTTPPort. If any of the
// Ingresses has a certificate for the name, there is also a part for HTTPSPort, which has the paths of all the
// Ingresses. Join merges the result with the parts from other kinds of objects.
func Parts(host string, ingresses ...*networkingv1.Ingress) []ingress.Host {
	plain := ingress.Host{Name: host, Port: HTTPPort}
	secure := ingress.Host{Name: host, Port: HTTPSPort, TLS: tlsOf(host, ingresses...)}
	covered := slices.ContainsFunc(ingresses, func(ing *networkingv1.Ingress) bool { return HasCertificate(ing, host) })
	var redirects []ingress.Rule // for Ingresses that are only for HTTPS; they lose a tie
	for _, ing := range ingresses {
		s, _ := settingsOf(ing)
		var rules []ingress.Rule
		for _, route := range s.routes(ing, host) {
			rules = append(rules, route.Rule)
		}
		secure.Rules = append(secure.Rules, rules...)
		if allowsPlain, _ := s.traefik.ports(); !allowsPlain {
			redirects = append(redirects, toHTTPS(rules)...)
			continue
		}
		if covered && s.redirectsToHTTPS(ing) || s.forceRedirect && secure.TLS != nil {
			rules = toHTTPS(rules)
		}
		plain.Rules = append(plain.Rules, rules...)
	}
	plain.Rules = append(plain.Rules, redirects...)
	if secure.TLS == nil {
		return []ingress.Host{plain}
	}
	return []ingress.Host{plain, secure}
}

// toHTTPS returns rules that match the same requests and redirect them to HTTPS.
func toHTTPS(rules []ingress.Rule) []ingress.Rule {
	redirects := make([]ingress.Rule, len(rules))
	for i, r := range rules {
		redirects[i] = ingress.Rule{Origin: r.Origin, Match: r.Match, Priority: r.Priority}
		redirects[i].Filters.Redirect = &ingress.Redirect{Status: http.StatusPermanentRedirect, Scheme: "https"}
	}
	return redirects
}

// tlsOf returns the TLS settings that some Ingresses have for any of the names that a host matches, or nil.
func tlsOf(host string, ingresses ...*networkingv1.Ingress) (found *ingress.TLS) {
	for _, ing := range ingresses {
		for _, tls := range TLS(ing) {
			overlaps := func(name string) bool { return Covers(name, host) || Covers(host, name) }
			if len(tls.Hosts) > 0 && !slices.ContainsFunc(tls.Hosts, overlaps) {
				continue
			}
			found = cmp.Or(found, &ingress.TLS{})
			if tls.SecretName != "" {
				secret := ingress.Secret{Namespace: ing.Namespace, Name: tls.SecretName}
				found.Certificates = append(found.Certificates, secret)
			}
		}
	}
	return found
}

// HasCertificate reports whether an Ingress serves all names that a host matches with TLS.
func HasCertificate(ing *networkingv1.Ingress, host string) bool {
	covers := func(name string) bool { return Covers(name, host) }
	return slices.ContainsFunc(TLS(ing), func(tls networkingv1.IngressTLS) bool {
		return len(tls.Hosts) == 0 || slices.ContainsFunc(tls.Hosts, covers)
	})
}

// Covers reports whether name, which may be a wildcard, matches every name that other matches.
func Covers(name, other string) bool {
	if name == other || name == ingress.AnyHost {
		return true
	}
	parent, wildcard := strings.CutPrefix(name, "*.")
	_, rest, hasParent := strings.Cut(other, ".")
	return wildcard && hasParent && parent == rest
}

// Join merges the parts of one Host. It sorts the rules by precedence. Rules that tie keep their order.
func Join(parts ...ingress.Host) *ingress.Host {
	host := parts[0]
	host.Rules = slices.Clone(host.Rules)
	for _, part := range parts[1:] {
		host.Rules = append(host.Rules, part.Rules...)
		if part.TLS != nil && host.TLS != nil {
			all := lists.AppendNew(slices.Clone(host.TLS.Certificates), part.TLS.Certificates...)
			host.TLS = &ingress.TLS{Certificates: all}
		}
		if host.FallbackLimit == "" ||
			slices.Contains(slices.Collect(ingress.BroaderHosts(host.FallbackLimit)), part.FallbackLimit) {
			host.FallbackLimit = part.FallbackLimit
		}
	}
	ingress.Sort(host.Rules, host.Name)
	return &host
}

// Route is the rule for one path of an Ingress's host.
type Route struct {
	Rule  ingress.Rule
	Field string // the field path in the Ingress, such as spec.rules[0].http.paths[1]
	Path  string // as written in the manifest
}

// ConflictsWith reports whether two routes match the same requests but handle them differently.
func (r *Route) ConflictsWith(other *Route) bool {
	a, b := r.Rule, other.Rule
	a.Origin, b.Origin = ingress.RouteRef{}, ingress.RouteRef{}
	return reflect.DeepEqual(a.Match, b.Match) && !reflect.DeepEqual(a, b)
}

// Routes returns the routes of an Ingress for one of its hosts, in the order in which they are written.
func Routes(ing *networkingv1.Ingress, host string) []Route {
	s, _ := settingsOf(ing)
	return s.routes(ing, host)
}

func (s *settings) routes(ing *networkingv1.Ingress, host string) (routes []Route) {
	base := s.rule(ing)
	base.Middlewares = s.middlewares(ing, host)
	add := func(field string, rule ingress.Rule) { routes = append(routes, Route{Rule: rule, Field: field}) }
	hasHost := len(ing.Spec.Rules) == 0 && host == ingress.AnyHost
	for i := range ing.Spec.Rules {
		rule := &ing.Spec.Rules[i]
		if hostName(rule.Host) != host {
			continue
		}
		if !hasHost && s.appRoot != "" {
			add(annotationField(nginxPrefix+"app-root"), s.toAppRoot(base))
		}
		hasHost = true
		if rule.HTTP == nil {
			continue // all requests for the host go to the default backend
		}
		for j := range rule.HTTP.Paths {
			path := &rule.HTTP.Paths[j]
			routes = append(routes, Route{Rule: s.pathRule(base, path), Field: pathField(i, j), Path: path.Path})
		}
	}
	if hasHost && ing.Spec.DefaultBackend != nil {
		base.Backends = s.backends(ing.Namespace, ing.Spec.DefaultBackend)
		add("spec.defaultBackend", base)
	}
	return routes
}

// groupReference matches references to capture groups, such as $1, in a rewrite target.
var groupReference = regexp.MustCompile(`\$(\d)`)

// pathRule returns the rule for one path of an Ingress. base holds the settings that all rules of the Ingress share.
func (s *settings) pathRule(base ingress.Rule, path *networkingv1.HTTPIngressPath) ingress.Rule {
	rule := base
	rule.Backends = s.backends(base.Origin.Namespace, &path.Backend)
	kind := ptr.Deref(path.PathType, networkingv1.PathTypeImplementationSpecific)
	switch {
	case s.isRegex(path.Path):
		rule.Match.Path = ingress.Path{Type: ingress.Regex, Value: pathRegexp(ingress.DecodeRegex(path.Path), kind)}
		if s.rewriteTarget != "" {
			value := groupReference.ReplaceAllString(s.rewriteTarget, "$${$1}")
			change := &ingress.PathChange{Type: ingress.ReplaceGroups, Value: value}
			rule.Filters.Rewrite = &ingress.Rewrite{Path: change}
		}
	case kind == networkingv1.PathTypeExact:
		rule.Match.Path = ingress.Path{Type: ingress.Exact, Value: ingress.Decode(path.Path)}
	case kind == networkingv1.PathTypeImplementationSpecific: // other controllers write /* for a prefix
		rule.Match.Path = prefixPath(strings.TrimSuffix(path.Path, "/*"))
	default:
		rule.Match.Path = prefixPath(path.Path)
	}
	return rule
}

func prefixPath(written string) ingress.Path {
	return ingress.Path{Type: ingress.Prefix, Value: "/" + ingress.Decode(strings.Trim(written, "/"))}
}

func (s *settings) backends(namespace string, b *networkingv1.IngressBackend) []ingress.Backend {
	if b.Service == nil {
		return nil
	}
	return []ingress.Backend{{
		Namespace: namespace,
		Service:   b.Service.Name,
		Port:      b.Service.Port.Number,
		PortName:  b.Service.Port.Name,
		Protocol:  s.protocol,
		Weight:    1,
	}}
}
