package convert

import (
	"math"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/rules"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik/config"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// addRouter adds the route of a router. Each section of the group is on another service.
func (r *routeBuilder) addRouter(group []*traefikSection) {
	t := group[0]
	rule, hasRule := t.options["rule"]
	if !hasRule {
		rule = traefikLabel{key: t.key, value: r.defaultRule(t.owner)}
	}
	if !hasRule && (rule.value == "" || len(group) > 1) {
		if len(group) == 1 && t.owner.pod == nil && len(r.routerBackends(t)) == 0 {
			return // it leads to Traefik itself, and needs no rule
		}
		r.refuse(object.CodeMissingField, t.key, "the router has no rule: add the label "+
			"traefik.http.routers.%s.rule=Host(`HOST`)", t.name)
		return
	}
	site := &site{name: objectName(t.name), owner: t.owner, origins: map[string]project.Key{"": rule.key}}
	site.route.Match, site.onlyRedirects = rule.value, r.onlyRedirects(t)
	if !r.setEntryPoints(site, t) {
		r.skipRouter(t, rule.value)
		return
	}
	for _, t := range group {
		for _, backend := range r.routerBackends(t) {
			isSame := func(b traefikapi.TraefikService) bool { return b.Name == backend.Name && b.Port == backend.Port }
			if !slices.ContainsFunc(site.route.Services, isSame) {
				site.route.Services = append(site.route.Services, backend)
			}
		}
	}
	if len(site.route.Services) == 0 {
		return
	}
	for _, option := range t.sorted() {
		r.setRouterOption(site, option, t.options[option])
	}
	site.route.Middlewares = append(r.entryPointMiddlewares(site), site.route.Middlewares...)
	r.checkMiddlewares(site)
	condition, err := traefik.ParseRule(site.route.Match, site.route.Syntax)
	if err != nil {
		r.refuse(object.CodeInvalidValue, rule.key, "%s", err)
		return
	}
	if r.matchesVariable(rule, condition) {
		r.refuse(object.CodeInvalidValue, rule.key, "a header or a query parameter %s", variableInRoute)
	}
	site.hosts = traefik.Hosts(condition)
	r.sites = append(r.sites, site)
}

// checkMiddlewares refuses a router that uses a skipped middleware, unless it leads to no service that needs a guard.
func (r *routeBuilder) checkMiddlewares(site *site) {
	key := site.origins["spec.routes[0].middlewares"]
	if key == nil {
		key = site.origins[""]
	}
	if site.route.Services[0].Name != traefikapi.NoopService {
		r.refuseUnsupported(site.route.Middlewares, key)
		return
	}
	name := r.firstUnsupported(site.route.Middlewares)
	if name != "" {
		site.route.Middlewares = nil // the route stays, so that no other router gets its requests
		r.note(object.CodeNoEffect, key, "the router only responds with an error, because it leads to no service and "+
			"the middleware %s is not supported", name)
	}
}

func (r *routeBuilder) setRouterOption(site *site, option string, l traefikLabel) {
	switch {
	case option == "rule" || option == "service" || option == "entrypoints":
	case option == "rulesyntax":
		site.route.Syntax, site.origins["spec.routes[0].syntax"] = l.value, l.key
	case option == "priority":
		site.route.Priority = l.number(r.report, math.MinInt64, math.MaxInt64)
	case option == "middlewares":
		site.route.Middlewares, site.origins["spec.routes[0].middlewares"] = r.middlewareRefs(l), l.key
	case option == "tls":
		site.hasTLS = l.isTrue(r.report)
	case option == "tls.certresolver":
		site.hasTLS = true
		if l.value != "" {
			site.resolver = l.key
		}
	case option == "tls.options":
		site.hasTLS = true
		if name, _, _ := strings.Cut(l.value, "@"); name != "" && name != traefikapi.TraefikDefault {
			site.tlsOptions = &config.Ref{Namespace: "default", Name: objectName(name)}
			site.origins["spec.tls.options"] = l.key
		}
	case strings.HasPrefix(option, "tls.domains["):
		site.hasTLS = true
		r.note(object.CodeNoEffect, l.key, "has no effect: a certificate is for the hosts in the router's rule")
	case strings.HasPrefix(option, "observability."):
		r.note(object.CodeNoEffect, l.key, "has no effect in Mainstay's routers")
	default:
		r.refuse(object.CodeUnsupportedField, l.key, "is not a setting that routers support: correct or remove it")
	}
}

// matchesVariable reports whether a rule compares a header or a query parameter with a value from .env.
func (r *routeBuilder) matchesVariable(rule traefikLabel, c *ingress.Condition) bool {
	if c.Type == ingress.HeaderIs || c.Type == ingress.QueryIs {
		return r.hasVariable(rule, c.Value)
	}
	return slices.ContainsFunc(c.Of, func(c ingress.Condition) bool { return r.matchesVariable(rule, &c) })
}

// routerBackends returns the backends of a router. If there are none, it has said why.
func (r *routeBuilder) routerBackends(router *traefikSection) (backends []traefikapi.TraefikService) {
	l := router.options["service"]
	if l.value == traefikapi.NoopService {
		return []traefikapi.TraefikService{{Name: traefikapi.NoopService}}
	}
	var services []*traefikSection
	if !strings.HasSuffix(l.value, "@internal") {
		services = r.servicesOf(router)
		if services == nil {
			return nil
		}
	}
	services = slices.DeleteFunc(slices.Clone(services), func(t *traefikSection) bool { return t.owner.pod == nil })
	switch {
	case len(services) > 0:
	case r.onlyRedirects(router):
		return []traefikapi.TraefikService{{Name: traefikapi.NoopService}}
	default:
		r.note(object.CodeNoEffect, router.key, "the router is skipped: it leads to Traefik itself")
	}
	for _, t := range services {
		backends = append(backends, r.backendOf(t))
	}
	return backends
}

// onlyRedirects reports whether a router has one middleware, which redirects.
func (r *routeBuilder) onlyRedirects(router *traefikSection) bool {
	name := strings.TrimSuffix(strings.ToLower(router.options["middlewares"].value), traefik.DockerProvider)
	m := r.middlewares[name]
	return m != nil && strings.HasPrefix(m.sorted()[0], "redirect")
}

// servicesOf returns the sections of the Traefik service that a router leads to. As in Traefik, a service without such
// labels has one that is named SERVICE-PROJECT. If the result is nil, the router is refused.
func (r *routeBuilder) servicesOf(router *traefikSection) []*traefikSection {
	l := router.options["service"]
	if l.value == "" {
		own := r.ownServices[router.owner]
		if len(own) == 0 {
			return []*traefikSection{{name: router.name, key: router.key, owner: router.owner}}
		}
		if len(own) == 1 {
			return r.namedServices[own[0].name]
		}
		r.refuse(object.CodeMissingField, router.key, "the labels define several services: choose one with the "+
			"label traefik.http.routers.%s.service", router.name)
		return nil
	}
	name := strings.TrimSuffix(strings.TrimSuffix(strings.ToLower(l.value), traefik.DockerProvider), "@swarm")
	if group := r.namedServices[name]; group != nil {
		return group
	}
	for _, s := range r.all {
		if len(r.ownServices[s]) == 0 && objectName(name) == objectName(s.Name+"-"+r.project.Name) {
			return []*traefikSection{{name: name, key: l.key, owner: s}}
		}
	}
	r.refuse(object.CodeInvalidReference, l.key, "names no service that this project's labels define: "+
		"add the label traefik.http.services.NAME.loadbalancer.server.port to the service, and use that NAME")
	return nil
}

// backendOf returns the backend for a service's section.
func (r *routeBuilder) backendOf(t *traefikSection) traefikapi.TraefikService {
	if backend, isDone := r.backends[t]; isDone {
		return backend
	}
	b := traefikapi.TraefikService{Scheme: ingress.HTTP}
	target, key := t.owner, t.key
	if l, isSet := t.options["loadbalancer.server.url"]; isSet {
		target, key = r.setServerURL(&b, t, l), l.key
	}
	for _, option := range t.sorted() {
		r.setServiceOption(&b, target, option, t.options[option])
	}
	if b.Port.IntVal == 0 {
		b.Port.IntVal = r.traefikPort(target, t.key,
			"add the label traefik.http.services."+t.name+".loadbalancer.server.port")
	}
	if label, isSet := t.options["loadbalancer.server.port"]; isSet {
		key = label.key
	}
	b.Name = r.backendFor(target, b.Port.IntVal, key)
	if b.Port.IntVal == imagePort {
		b.Port = intstr.FromString(podspec.ExposedPortName)
	}
	r.backends[t] = b
	return b
}

// serverURL matches a scheme, a host and an optional port.
var serverURL = regexp.MustCompile(`^(https?|h2c)://([\w.-]+)(?::(\d+))?/?$`)

// setServerURL sets the scheme and the port of a server.url, and returns the service that it names.
func (r *routeBuilder) setServerURL(b *traefikapi.TraefikService, t *traefikSection, l traefikLabel) *service {
	b.Port = intstr.FromInt32(rules.HTTPPort)
	match := serverURL.FindStringSubmatch(strings.ToLower(l.value))
	if match == nil || r.serviceByHost(match[2]) == nil {
		r.refuse(object.CodeUnsupportedValue, l.key, "must name a service of this project, as in http://web:8080: "+
			"correct it, or set server.port instead")
		return t.owner
	}
	if t.options["loadbalancer.server.port"].value+t.options["loadbalancer.server.scheme"].value != "" {
		r.refuse(object.CodeConflict, l.key, "excludes server.port and server.scheme: remove those")
	}
	b.Scheme, l.value = match[1], match[3]
	if l.value != "" {
		b.Port = intstr.FromInt32(int32(l.number(r.report, 1, math.MaxUint16)))
	} else if b.Scheme == ingress.HTTPS {
		b.Port = intstr.FromInt32(rules.HTTPSPort)
	}
	return r.serviceByHost(match[2])
}

func (r *routeBuilder) setServiceOption(b *traefikapi.TraefikService, s *service, option string, l traefikLabel) {
	setting, isBalancer := strings.CutPrefix(option, "loadbalancer.")
	if !isBalancer {
		setting = ""
	}
	switch group, _, _ := strings.Cut(setting, "."); {
	case setting == "server.url": // see setServerURL
	case setting == "server.port":
		b.Port = intstr.FromInt32(int32(l.number(r.report, 1, math.MaxUint16)))
	case setting == "server.scheme":
		b.Scheme = strings.ToLower(l.value)
		if !slices.Contains([]string{"http", "https", "h2c"}, b.Scheme) {
			r.refuse(object.CodeUnsupportedValue, l.key, "must be http, https or h2c")
		}
	case setting == "server.weight":
		b.Weight = new(int32(l.number(r.report, 0, math.MaxUint16)))
	case setting == "passhostheader":
		b.PassHostHeader = new(l.isTrue(r.report))
	case group == "sticky" && (s.GetScale() > 1 || len(r.namedServices[strings.Split(l.name(), ".")[3]]) > 1):
		r.refuse(object.CodeUnsupportedField, l.key, "sticky sessions are not supported: "+
			"remove the label, and share the sessions or run one replica")
	case group == "sticky":
		r.note(object.CodeNoEffect, l.key, "has no effect, because the service has one replica")
	case group == "healthcheck" || group == "passivehealthcheck":
		r.note(object.CodeNoEffect, l.key, "has no effect: routers follow the service's own healthcheck")
	case group == "serverstransport":
		r.note(object.CodeNoEffect, l.key, "has no effect: routers neither check the certificates of services "+
			"nor present their own")
	case group == "responseforwarding" || group == "strategy":
		r.note(object.CodeNoEffect, l.key, "has no effect in Mainstay's routers")
	default:
		r.refuse(object.CodeUnsupportedField, l.key, "is not a setting that routers support: correct or remove it")
	}
}
