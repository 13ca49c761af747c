package rules

import (
	"cmp"
	"slices"
	"strings"

	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// entryPoints maps the usual names of Traefik's entry points to ports.
var entryPoints = map[string]int32{"web": HTTPPort, "http": HTTPPort, "websecure": HTTPSPort, "https": HTTPSPort}

// UnknownEntryPoint is the message for an entry point for which IsEntryPoint is false.
const UnknownEntryPoint = "routers have only the entry points web (port 80) and websecure (port 443), " +
	"which are open on all addresses of the nodes: use one of them, with an ipAllowList for a private site"

// IsEntryPoint reports whether routers know an entry point.
func IsEntryPoint(name string) bool { return entryPoints[name] != 0 }

// NoopService is Traefik's backend for routes that only redirect.
const NoopService = "noop@internal"

// portsOf returns whether rules for these entry points are served with and without TLS. As in Traefik's chart and in
// k3s, websecure always has TLS. As in Traefik, a rule with TLS settings is not served without TLS.
func portsOf(names []string, hasTLS bool) (plain, secure bool) {
	has := func(port int32) bool {
		return slices.ContainsFunc(names, func(name string) bool { return entryPoints[name] == port })
	}
	return !hasTLS && (len(names) == 0 || has(HTTPPort)), hasTLS || has(HTTPSPort)
}

// RouteUsesTLS reports whether an IngressRoute is served with TLS.
func RouteUsesTLS(r *object.IngressRoute) bool {
	_, secure := portsOf(r.Spec.EntryPoints, r.Spec.TLS != nil)
	return secure
}

// RouteHosts returns the names of the Hosts of an IngressRoute, sorted. If they include ingress.AnyHost, its rules may
// also apply to every other Host.
func RouteHosts(r *object.IngressRoute) (names []string) {
	for i := range r.Spec.Routes {
		if c, err := traefik.ParseRule(r.Spec.Routes[i].Match, r.Spec.Routes[i].Syntax); err == nil {
			names = append(names, traefik.Hosts(c)...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// RouteKeys is like Keys, for an IngressRoute.
func RouteKeys(r *object.IngressRoute) (keys []string) {
	for _, host := range RouteHosts(r) {
		keys = append(keys, ingress.Key(host, HTTPPort), ingress.Key(host, HTTPSPort))
	}
	return keys
}

// RouteCertificate returns the Secret with the certificate of an IngressRoute. ok is false if it names none.
func RouteCertificate(r *object.IngressRoute) (secret ingress.Secret, ok bool) {
	tls := ptr.Deref(r.Spec.TLS, object.TraefikTLS{})
	if tls.SecretName == "" && tls.CertResolver != "" {
		tls.SecretName = resolverSecret(r.Name)
	}
	return ingress.Secret{Namespace: r.Namespace, Name: tls.SecretName}, tls.SecretName != ""
}

// resolverSecret returns the Secret for an object with a certificate resolver. Git does not declare it, so the cluster
// requests it from its CA.
func resolverSecret(name string) string {
	const suffix, maxName = "-acme-tls", 253
	return strings.TrimRight(name[:min(len(name), maxName-len(suffix))], ".") + suffix
}

// RoutePart returns what an IngressRoute contributes to a Host. Its middlewares are unresolved. needed is false if the
// part is no reason for the Host to exist, and only applies if it does.
func RoutePart(r *object.IngressRoute, name string, port int32) (part ingress.Host, needed bool) {
	part = ingress.Host{Name: name, Port: port}
	plain, secure := portsOf(r.Spec.EntryPoints, r.Spec.TLS != nil)
	isNamed := slices.Contains(RouteHosts(r), name)
	switch {
	case port == HTTPPort && plain:
		part.Rules = RouteRules(r, name)
	case port == HTTPPort && isNamed:
		part.Rules = toHTTPS(RouteRules(r, name))
		for i := range part.Rules { // it loses a tie with a rule that is meant for this port
			part.Rules[i].Priority = cmp.Or(part.Rules[i].Priority-1, -1)
		}
	case port == HTTPSPort && (secure || len(r.Spec.EntryPoints) == 0):
		part.Rules = RouteRules(r, name)
		part.TLS = &ingress.TLS{}
	}
	needed = len(part.Rules) > 0 && (port == HTTPPort || secure) && isNamed
	if secret, ok := RouteCertificate(r); ok && needed && part.TLS != nil {
		part.TLS.Certificates = []ingress.Secret{secret}
	}
	return part, needed
}

// RouteRules returns the rules of an IngressRoute that may match requests for a host, with unresolved middlewares.
func RouteRules(r *object.IngressRoute, host string) (all []ingress.Rule) {
	for i := range r.Spec.Routes {
		route := &r.Spec.Routes[i]
		condition, err := traefik.ParseRule(route.Match, route.Syntax)
		if err != nil {
			continue // validation rejects it
		}
		rule := ingress.Rule{
			Origin:   ingress.Origin{Kind: "IngressRoute", Namespace: r.Namespace, Name: r.Name},
			Priority: cmp.Or(route.Priority, int64(len(route.Match))),
		}
		var possible bool
		if rule.Match, possible = traefik.MatchOn(condition, host); !possible {
			continue
		}
		for _, ref := range route.Middlewares {
			rule.Middlewares = append(rule.Middlewares, traefik.Reference(ref, r.Namespace))
		}
		for j := range route.Services {
			if route.Services[j].Name != NoopService {
				rule.Backends = append(rule.Backends, RouteBackend(r, &route.Services[j]))
			}
		}
		all = append(all, rule)
	}
	return all
}

// RouteBackend returns the backend for a Service of an IngressRoute.
func RouteBackend(r *object.IngressRoute, s *object.TraefikService) ingress.Backend {
	b := ingress.Backend{
		Namespace:    r.Namespace,
		Service:      s.Name,
		Port:         int32(s.Port.IntValue()),
		Protocol:     s.Scheme,
		Weight:       ptr.Deref(s.Weight, 1),
		EndpointHost: !ptr.Deref(s.PassHostHeader, true),
	}
	if b.Port == 0 {
		b.PortName = s.Port.StrVal
	}
	if b.Protocol == "" && (b.Port == HTTPSPort || strings.HasPrefix(b.PortName, "https")) {
		b.Protocol = ingress.HTTPS
	}
	return b
}

// RouteOptions returns the reference to the TLS options of an IngressRoute, in the form that traefik.Candidates takes.
// It is "" for the default options, which need not be declared.
func RouteOptions(r *object.IngressRoute) string {
	if r.Spec.TLS == nil || r.Spec.TLS.Options == nil || isDefaultOptions(r.Spec.TLS.Options.Name) {
		return ""
	}
	return traefik.Reference(*r.Spec.TLS.Options, r.Namespace).Name
}

func isDefaultOptions(name string) bool { return name == "" || name == object.TraefikDefault }
