package hosts

import (
	"cmp"
	"iter"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/rules"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik/config"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// IngressRoutes yields the IngressRoutes that routers serve.
func IngressRoutes(r state.Reader) iter.Seq[*traefikapi.IngressRoute] {
	return func(yield func(*traefikapi.IngressRoute) bool) {
		for route := range state.List[*traefikapi.IngressRoute](r, "") {
			if ServesIngressRoute(r, route) && !yield(route) {
				return
			}
		}
	}
}

// ServesIngressRoute reports whether routers serve an IngressRoute. They do unless its class belongs to another
// controller.
func ServesIngressRoute(r state.Reader, route *traefikapi.IngressRoute) bool {
	class, _ := traffic.IngressRouteClass(route)
	classes := slices.Collect(state.List[*networkingv1.IngressClass](r, ""))
	return traffic.IngressController(class, classes) == traffic.IngressRouter
}

// withIngressRoutes adds what IngressRoutes contribute to the other parts of the Host with a key. As in Traefik, a rule
// that names no host competes with the rules of every host.
func withIngressRoutes(r state.Reader, key string, parts []ingress.Host) []ingress.Host {
	name := ingress.NameOf(key)
	port := map[string]int32{
		ingress.Key(name, rules.HTTPPort):  rules.HTTPPort,
		ingress.Key(name, rules.HTTPSPort): rules.HTTPSPort,
	}[key]
	if port == 0 || state.Len[*traefikapi.IngressRoute](r) == 0 {
		return parts
	}
	routes := slices.Collect(state.ListBy(r, tables.IngressRoutesByHost, name))
	routes = slices.AppendSeq(routes, state.ListBy(r, tables.IngressRoutesByHost, ingress.AnyHost))
	slices.SortFunc(routes, oldestFirst)
	exists := len(parts) > 0
	for _, route := range slices.Compact(routes) {
		part, needed := rules.RoutePart(route, name, port)
		if len(part.Rules) == 0 || !ServesIngressRoute(r, route) {
			continue
		}
		if !hasTLSOptions(r, route) {
			for i := range part.Rules { // the options may have asked for client certificates
				part.Rules[i].Middlewares = []ingress.Middleware{{Name: "missing TLSOption"}}
			}
		}
		parts = append(parts, part)
		exists = exists || needed
	}
	if !exists {
		return nil
	}
	return parts
}

// oldestFirst orders routes so that a copy of one does not take its requests.
func oldestFirst(a, b *traefikapi.IngressRoute) int {
	return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), state.KeyOf(a).Compare(state.KeyOf(b)))
}

// hasTLSOptions reports whether the TLS options that an IngressRoute names exist.
func hasTLSOptions(r state.Reader, route *traefikapi.IngressRoute) bool {
	options := traefikapi.RouteOptions(route)
	return options == "" || slices.ContainsFunc(traefik.Candidates(options), func(ref config.Ref) bool {
		return get[*traefikapi.TLSOption](r, ref.Namespace, ref.Name) != nil
	})
}

var previewCertificate = ingress.Secret{Namespace: metav1.NamespaceSystem, Name: object.PreviewCertificate}

// complete resolves the middlewares of a new Host, and gives it the default certificates if it has no others.
func complete(r state.Reader, host *ingress.Host) *ingress.Host {
	find := func(ref config.Ref) *config.Middleware {
		if m := get[*traefikapi.Middleware](r, ref.Namespace, ref.Name); m != nil {
			return &m.Spec
		}
		return nil
	}
	projects := func(name string) (namespaces []string) {
		for m := range state.List[*traefikapi.Middleware](r, "") {
			if m.Name == name && m.Labels[object.ComposeProjectLabel] != "" {
				namespaces = append(namespaces, m.Namespace)
			}
		}
		slices.Sort(namespaces)
		return namespaces
	}
	for i := range host.Rules {
		// Routers reject the requests for a middleware that stays unresolved. lint says why it does.
		host.Rules[i].Middlewares, _ = traefik.Resolve(host.Rules[i].Middlewares, find, projects)
	}
	if host.TLS != nil && len(host.TLS.Certificates) == 0 {
		host.TLS = &ingress.TLS{Certificates: defaultCertificates(r)}
		if cluster := tables.Cluster(r); cluster != nil && cluster.Spec.Previews.HasHost(host.Name) {
			host.TLS.Certificates = []ingress.Secret{previewCertificate}
		}
	}
	return host
}

// defaultCertificates returns the Secrets of the TLSStore.
func defaultCertificates(r state.Reader) (secrets []ingress.Secret) {
	for store := range state.List[*traefikapi.TLSStore](r, "") {
		for _, c := range append([]traefikapi.TLSStoreSecret{store.Spec.DefaultCertificate},
			store.Spec.Certificates...) {
			if c.SecretName != "" {
				secrets = append(secrets, ingress.Secret{Namespace: store.Namespace, Name: c.SecretName})
			}
		}
	}
	return secrets
}

// TraefikSecrets returns the Secrets that routers need for Traefik's kinds. They may repeat.
func TraefikSecrets(r state.Reader) (keys []state.Key) {
	secrets := defaultCertificates(r)
	for route := range IngressRoutes(r) {
		if secret, ok := rules.RouteCertificate(route); ok {
			secrets = append(secrets, secret)
		} else if name := object.SettingsOf(route).Certificate; name != "" && route.Spec.TLS != nil {
			secrets = append(secrets, ingress.Secret{Namespace: metav1.NamespaceSystem, Name: name})
		}
	}
	for _, secret := range secrets {
		keys = append(keys, state.Key{Namespace: secret.Namespace, Name: secret.Name})
	}
	return append(keys, passwordSecrets(r)...)
}

// passwordSecrets returns the Secrets of the Middlewares for basic authentication.
func passwordSecrets(r state.Reader) (keys []state.Key) {
	for m := range state.List[*traefikapi.Middleware](r, "") {
		if auth := m.Spec.BasicAuth; auth != nil {
			keys = append(keys, state.Key{Namespace: m.Namespace, Name: auth.Secret})
		}
	}
	return keys
}
