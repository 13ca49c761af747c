package traefik

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/rules"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik/config"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// An IngressRoute that is only stored guards nothing, so its requests may reach its Pods by another route. Such a
// repository must still load. It gets a blocker instead: an implied IngressRoute that rejects those requests.

// blockingMiddleware is a reference that no Middleware can satisfy, because it has no namespace.
const blockingMiddleware = "blocked@kubernetescrd"

// storedRoute is what matters of one route of an IngressRoute that is only stored.
type storedRoute struct {
	Match, Syntax string
	Priority      int64
	Middlewares   []config.Ref
	Services      []struct {
		Kind, Name, Namespace string
		Middlewares           []config.Ref
	}
}

// storedSpec is what matters of an IngressRoute that is only stored.
type storedSpec struct {
	IngressClassName string
	Routes           []storedRoute
	TLS              *traefikapi.TraefikTLS
}

// servedRoute is an Ingress or a route of any kind that routers serve.
type servedRoute struct {
	decode.Located
	hosts    []string
	services []decode.Identity
}

type routeBlocker struct {
	*manifest.Compilation
	classes     []*networkingv1.IngressClass
	served      []servedRoute
	middlewares map[config.Ref]*config.Middleware // those that are only stored
}

// Imply adds the blockers for the IngressRoutes among custom objects, and a note for each.
func Imply(c *manifest.Compilation) {
	if !definesIngressRoutes(c) {
		return
	}
	b := routeBlocker{Compilation: c, classes: c.IngressClasses()}
	b.middlewares = map[config.Ref]*config.Middleware{}
	for _, d := range c.All {
		if route := b.servedRouteOf(d); len(route.services) > 0 {
			b.served = append(b.served, route)
		}
	}
	for _, d := range c.Custom {
		if spec, ok := specIfStored[config.Middleware](d, "Middleware"); ok {
			b.middlewares[config.Ref{Namespace: d.ID.Namespace, Name: d.ID.Name}] = spec
		}
	}
	for _, d := range c.Custom {
		if spec, ok := specIfStored[storedSpec](d, "IngressRoute"); ok {
			b.block(d, spec)
		}
	}
}

// specIfStored returns the spec of a custom object, if it has this kind of Traefik.
func specIfStored[T any](d decode.Located, kind string) (*T, bool) {
	if d.Kind.Kind != kind || d.Kind.Group != traefikapi.Tool.Version.Group && d.Kind.Group != traefikapi.OldGroup {
		return nil, false
	}
	return specOf[T](d.Object.(*object.Custom)), true
}

func specOf[T any](custom *object.Custom) *T {
	var fields struct{ Spec T }
	_ = json.Unmarshal(custom.Fields, &fields) // skips the fields of another type
	return &fields.Spec
}

// block adds the blocker of an IngressRoute and its note, if it needs them.
func (b routeBlocker) block(d decode.Located, spec *storedSpec) {
	if !b.servesClass(cmp.Or(spec.IngressClassName, d.Object.GetAnnotations()[traffic.IngressClassAnnotation])) {
		return
	}
	var routes []any
	var first *servedRoute
	for _, route := range spec.Routes {
		if !b.isGuarded(&route, d.ID.Namespace) && !b.lacksTLSOptions(spec.TLS, d.ID.Namespace) {
			continue
		}
		if other := b.bypassOf(&route, d.ID.Namespace); other != nil {
			first = cmp.Or(first, other)
			routes = append(routes, map[string]any{
				"match":       route.Match,
				"syntax":      cmp.Or(route.Syntax, "default"),
				"priority":    cmp.Or(route.Priority, int64(len(route.Match))) + 1, // it wins a tie
				"middlewares": []config.Ref{{Name: blockingMiddleware}},
			})
		}
	}
	if first == nil {
		return
	}
	const text = "is only stored, and %s (%s) would serve its requests without its guards"
	note := d.ProblemAt(object.CodeSubstituted, d.Pos, "", text, first.Name(), first.Location())
	metadata := map[string]any{"namespace": d.ID.Namespace, "name": d.ID.Name + ".blocked"}
	blocker, problems := d.Imply(object.KindFor[*traefikapi.IngressRoute](), metadata, map[string]any{"routes": routes})
	if len(problems) > 0 || b.IsDeclared(blocker.ID) {
		note.Message += ": guard that, or remove it"
		b.Note(note)
		return
	}
	b.ByID[blocker.ID] = blocker
	note.Message += ", so routers reject them on ports 80 and 443: correct this route, or remove it"
	b.Generated = append(b.Generated, blocker)
	b.Note(note)
}

func (b routeBlocker) servesClass(class string) bool {
	return traffic.IngressController(class, b.classes) == traffic.IngressRouter
}

// isGuarded reports whether a route has a middleware that restricts access, or whose purpose is unknown.
func (b routeBlocker) isGuarded(route *storedRoute, namespace string) bool {
	refs := slices.Clone(route.Middlewares)
	for _, s := range route.Services {
		refs = append(refs, s.Middlewares...)
	}
	var steps []ingress.Middleware
	for _, ref := range refs {
		steps = append(steps, traefik.Reference(ref, namespace))
	}
	steps, _ = traefik.Resolve(steps, func(ref config.Ref) *config.Middleware { // it keeps what it cannot resolve
		return cmp.Or(findMiddleware(b.Compilation, ref), b.middlewares[ref])
	}, func(string) []string { return nil })
	return slices.ContainsFunc(steps, func(step ingress.Middleware) bool { return step.RestrictsAccess() })
}

// lacksTLSOptions reports whether routers do not have a route's TLS options, which may ask for client certificates.
func (b routeBlocker) lacksTLSOptions(tls *traefikapi.TraefikTLS, namespace string) bool {
	route := &traefikapi.IngressRoute{Spec: traefikapi.IngressRouteSpec{TLS: tls}}
	route.Namespace = namespace
	options := traefikapi.RouteOptions(route)
	return options != "" && !slices.ContainsFunc(traefik.Candidates(options), func(ref config.Ref) bool {
		return b.IsDeclared(decode.Identity{Kind: "TLSOption", Namespace: ref.Namespace, Name: ref.Name})
	})
}

// bypassOf returns a served route that shares a host and Pods with a stored one, or nil.
func (b routeBlocker) bypassOf(route *storedRoute, namespace string) *servedRoute {
	condition, err := traefik.ParseRule(route.Match, route.Syntax)
	if err != nil {
		return nil // the object has a note that says so
	}
	names := traefik.Hosts(condition)
	sharesHost := func(host string) bool {
		if suffix := strings.TrimLeft(host, "*"); suffix != host {
			return slices.ContainsFunc(names, func(name string) bool {
				return name == ingress.AnyHost || strings.HasSuffix(name, suffix)
			})
		}
		_, possible := traefik.MatchOn(condition, host)
		return possible
	}
	sharesPods := func(service decode.Identity) bool { return b.leadsTo(route, namespace, service) }
	for i, other := range b.served {
		if slices.ContainsFunc(other.services, sharesPods) && slices.ContainsFunc(other.hosts, sharesHost) {
			return &b.served[i]
		}
	}
	return nil
}

// leadsTo reports whether a stored route may lead to the Pods of a Service.
func (b routeBlocker) leadsTo(route *storedRoute, namespace string, service decode.Identity) bool {
	for _, s := range route.Services {
		own := serviceIdentity(cmp.Or(s.Namespace, namespace), s.Name)
		switch {
		case own.Namespace != service.Namespace, strings.HasSuffix(s.Name, "@internal"):
		case own == service, s.Kind == "TraefikService", strings.Contains(s.Name, "@"):
			return true
		default:
			ours, theirs := b.selectorOf(own), b.selectorOf(service)
			if len(ours) > 0 && len(theirs) > 0 && !labels.Conflicts(ours, theirs) {
				return true
			}
		}
	}
	return false
}

func serviceIdentity(namespace, name string) decode.Identity {
	return decode.Identity{Kind: "Service", Namespace: namespace, Name: name}
}

func (b routeBlocker) selectorOf(service decode.Identity) labels.Set {
	if d, ok := b.ByID[service]; ok {
		return d.Object.(*corev1.Service).Spec.Selector
	}
	return nil
}

// servedRouteOf returns the hosts and Services of an object. It has no Services unless routers serve it.
func (b routeBlocker) servedRouteOf(d decode.Located) servedRoute {
	served := servedRoute{Located: d}
	addBackends := func(rule ingress.Rule) {
		for _, backend := range rule.Backends {
			served.services = append(served.services, serviceIdentity(backend.Namespace, backend.Service))
		}
	}
	switch o := d.Object.(type) {
	case *networkingv1.Ingress:
		if class, _ := traffic.IngressClass(o); b.servesClass(class) {
			served.hosts = rules.Hosts(o)
		}
		for _, host := range served.hosts {
			for _, route := range rules.Routes(o, host) {
				addBackends(route.Rule)
			}
		}
	case *traefikapi.IngressRoute:
		if class, _ := traffic.IngressRouteClass(o); b.servesClass(class) {
			served.hosts = traefikapi.RouteHosts(o)
		}
		for _, host := range served.hosts {
			for _, rule := range rules.RouteRules(o, host) {
				addBackends(rule)
			}
		}
	default:
		if route, ok := traffic.RouteOf(o); ok {
			served.addGatewayRoute(route)
		}
	}
	return served
}

func (s *servedRoute) addGatewayRoute(route *traffic.Route) {
	for _, host := range route.Hostnames {
		s.hosts = append(s.hosts, string(host))
	}
	if len(s.hosts) == 0 {
		s.hosts = []string{ingress.AnyHost}
	}
	for i := range route.Rules {
		for _, ref := range route.Rules[i].BackendRefs {
			namespace := cmp.Or(string(ptr.Deref(ref.Namespace, "")), route.GetNamespace())
			s.services = append(s.services, serviceIdentity(namespace, string(ref.Name)))
		}
	}
}
