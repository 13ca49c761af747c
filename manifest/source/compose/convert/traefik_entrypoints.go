package convert

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/rules"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik/config"
	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// EntryPoint is what an entry point of Traefik does to the routers on it.
type EntryPoint struct {
	Port        int32 // the node's port; 0 if it is not public, or only redirects
	IsDefault   bool
	Middlewares []string
}

// qualifiedMiddleware matches a name that means the same in every project.
var qualifiedMiddleware = regexp.MustCompile(`^[\w.-]+@(file|docker|swarm)$`)

// entryPointsOf returns the entry points that have an address, by their names in lower case.
func entryPointsOf(s *service, settings traefikSettings) map[string]EntryPoint {
	all := map[string]EntryPoint{}
	for setting, address := range settings {
		steps := strings.Split(setting, ".")
		if len(steps) != 3 || steps[0] != "entrypoints" || steps[2] != "address" {
			continue
		}
		prefix := "entrypoints." + steps[1] + "."
		var e EntryPoint
		if !settings.has(prefix + "http.redirections") {
			e.Port = publicPort(s, address.value)
		}
		e.IsDefault, _ = strconv.ParseBool(settings[prefix+"asdefault"].value)
		e.Middlewares = middlewareNames(settings[prefix+"http.middlewares"].value)
		all[steps[1]] = e
	}
	return all
}

// middlewareNames returns the items of an entry point's middlewares, or nil unless it understands all of them.
func middlewareNames(list string) (names []string) {
	for name := range strings.SplitSeq(list, ",") {
		name = strings.Trim(name, "\"' \t\r")
		if !qualifiedMiddleware.MatchString(name) || encrypted.HasPlaceholder(name) {
			return nil
		}
		names = append(names, name)
	}
	return names
}

// restrict handles a setting that keeps sites private. The routers of all projects then follow Traefik's entry points.
// It refuses the setting if those are unknown, or if it is unknown which Traefik serves a router.
func (t *traefikSetup) restrict(
	all map[string]EntryPoint, code object.ProblemCode, key project.Key, format string, args ...any,
) {
	if len(all) > 0 {
		t.Binding = all
	}
	if len(all) == 0 || !t.isOnly {
		t.refuse(code, key, format, args...)
	}
}

// binding returns the entry points that all routers must follow, or nil.
func (r *routeBuilder) binding() map[string]EntryPoint {
	if r.imports.Traefik == nil {
		return r.traefik.Binding
	}
	return r.imports.Traefik.Binding
}

// defaultEntryPoints returns the entry points of a router that names none.
func defaultEntryPoints(all map[string]EntryPoint) []string {
	defaults := slices.DeleteFunc(sortedKeys(all), func(name string) bool { return !all[name].IsDefault })
	if len(defaults) == 0 {
		return sortedKeys(all)
	}
	return defaults
}

// setEntryPoints records a router's public entry points, and reports whether it may be served.
func (r *routeBuilder) setEntryPoints(site *site, router *traefikSection) bool {
	l, binding := router.options["entrypoints"], r.binding()
	names := l.list()
	if len(names) == 0 {
		names = defaultEntryPoints(binding)
	}
	hasOthers := false
	for _, name := range names {
		e := binding[strings.ToLower(name)]
		if binding == nil {
			e.Port = r.portOf(name)
		}
		switch e.Port {
		case rules.HTTPPort:
			site.onHTTP = true
		case rules.HTTPSPort:
			site.onHTTPS = true
		default:
			hasOthers = true
			continue
		}
		site.inherited = append(site.inherited, e.Middlewares...)
	}
	// Without HTTPS, port 80 may only lead to the private entry point. And a router with TLS would move to port 443.
	hasTLS := slices.ContainsFunc(router.sorted(), func(option string) bool { return strings.HasPrefix(option, "tls") })
	if !site.onHTTPS && (hasOthers || binding != nil && hasTLS) {
		return false
	}
	if hasOthers && binding == nil {
		r.note(object.CodeNoEffect, l.key, "the router is served only on ports 80 and 443, and not on its other "+
			"entry points")
	}
	return true
}

// entryPointMiddlewares returns the middlewares that come before a router's own.
func (r *routeBuilder) entryPointMiddlewares(site *site) (refs []config.Ref) {
	for _, name := range site.inherited {
		refs = lists.AppendNew(refs, r.middlewareRef(name))
	}
	return refs
}

// skippedRouter is a router that has no public entry point.
type skippedRouter struct {
	key   project.Key
	hosts []string // see site
}

// skipRouter says that a router is not served.
func (r *routeBuilder) skipRouter(router *traefikSection, rule string) {
	skipped := skippedRouter{key: router.key, hosts: []string{ingress.AnyHost}}
	if l, isSet := router.options["entrypoints"]; isSet {
		skipped.key = l.key
	}
	condition, err := traefik.ParseRule(rule, router.options["rulesyntax"].value)
	if err == nil {
		skipped.hosts = traefik.Hosts(condition)
	}
	if r.refuseMisspelled(router.options["entrypoints"]) {
		return
	}
	name := display.Printable(router.name)
	r.note(object.CodeNoEffect, skipped.key, "the router %s is not served, because its entry point may be private or "+
		"only redirect: %s", name, traefikapi.UnknownEntryPoint)
	if router.owner.pod != nil && !r.onlyRedirects(router) {
		r.setNoteSubject(source.SubjectRoute, name)
		r.skipped = append(r.skipped, skipped)
	}
}

// refuseMisspelled refuses an entry point that Traefik lacks, but whose name resembles another. The site would
// otherwise vanish with only a note.
func (r *routeBuilder) refuseMisspelled(l traefikLabel) bool {
	declared := r.defaults().EntryPoints
	known := append(sortedKeys(declared), "web", "websecure", "http", "https")
	for _, name := range l.list() {
		name = strings.ToLower(name)
		if _, isDeclared := declared[name]; isDeclared || usualPort(name) != 0 {
			continue
		}
		if meant := display.Closest(name, known); meant != "" {
			r.refuse(object.CodeInvalidReference, l.key, "is not an entry point of Traefik: did you mean %s?", meant)
			return true
		}
	}
	return false
}

// checkSkippedRouters refuses a skipped router whose requests another one would get, unless that is known to be public.
func (r *routeBuilder) checkSkippedRouters() {
	for _, skipped := range r.skipped {
		i := slices.IndexFunc(r.sites, func(s *site) bool {
			return !s.onHTTPS && !s.onlyRedirects && shareHost(s.hosts, skipped.hosts)
		})
		if i >= 0 {
			r.refuse(object.CodeUnsupportedValue, skipped.key, "the entry point may be private, but the router %s "+
				"would open its host: %s", r.sites[i].name, traefikapi.UnknownEntryPoint)
		}
	}
}

func shareHost(a, b []string) bool {
	return slices.Contains(b, ingress.AnyHost) || slices.ContainsFunc(a, func(host string) bool {
		return host == ingress.AnyHost || slices.Contains(b, host)
	})
}
