package rules

import (
	"cmp"
	"slices"
	"strings"

	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
)

// portsOf returns whether rules for these entry points are served with and without TLS. As in Traefik's chart and in
// k3s, websecure always has TLS. As in Traefik, a rule with TLS settings is not served without TLS.
func portsOf(names []string, hasTLS bool) (plain, secure bool) {
	has := func(port int32) bool {
		return slices.ContainsFunc(names, func(name string) bool { return traefikapi.EntryPointPort(name) == port })
	}
	return !hasTLS && (len(names) == 0 || has(HTTPPort)), hasTLS || has(HTTPSPort)
}

// RouteUsesTLS reports whether an IngressRoute is served with TLS.
func RouteUsesTLS(r *traefikapi.IngressRoute) bool {
	_, secure := portsOf(r.Spec.EntryPoints, r.Spec.TLS != nil)
	return secure
}

// RouteKeys is like Keys, for an IngressRoute.
func RouteKeys(r *traefikapi.IngressRoute) []string { return keysOf(traefikapi.RouteHosts(r)) }

// RouteCertificate returns the Secret with the certificate of an IngressRoute. ok is false if it names none.
func RouteCertificate(r *traefikapi.IngressRoute) (secret ingress.Secret, ok bool) {
	tls := ptr.Deref(r.Spec.TLS, traefikapi.TraefikTLS{})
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
func RoutePart(r *traefikapi.IngressRoute, name string, port int32) (part ingress.Host, needed bool) {
	part = ingress.Host{Name: name, Port: port}
	plain, secure := portsOf(r.Spec.EntryPoints, r.Spec.TLS != nil)
	isNamed := slices.Contains(traefikapi.RouteHosts(r), name)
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
func RouteRules(r *traefikapi.IngressRoute, host string) (all []ingress.Rule) {
	for i := range r.Spec.Routes {
		route := &r.Spec.Routes[i]
		condition, err := traefik.ParseRule(route.Match, route.Syntax)
		if err != nil {
			continue // validation rejects it
		}
		rule := ingress.Rule{
			Origin:   ingress.RouteRef{Kind: "IngressRoute", Namespace: r.Namespace, Name: r.Name},
			Priority: cmp.Or(route.Priority, int64(len(route.Match))),
		}
		var possible bool
		rule.Match, possible = traefik.MatchOn(condition, host)
		if !possible {
			continue
		}
		for _, ref := range route.Middlewares {
			rule.Middlewares = append(rule.Middlewares, traefik.Reference(ref, r.Namespace))
		}
		for j := range route.Services {
			if route.Services[j].Name != traefikapi.NoopService {
				rule.Backends = append(rule.Backends, RouteBackend(r, &route.Services[j]))
			}
		}
		all = append(all, rule)
	}
	return all
}

// RouteBackend returns the backend for a Service of an IngressRoute.
func RouteBackend(r *traefikapi.IngressRoute, s *traefikapi.TraefikService) ingress.Backend {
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
