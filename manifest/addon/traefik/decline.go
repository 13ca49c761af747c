// Package traefik decides whether routers serve Traefik's objects, and checks their references. Package traefikapi has
// the kinds. Start at Decline, then Check.
package traefik

import (
	"cmp"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// storedKind returns the kind of an object of Traefik that is not built in, or "" for any other object.
func storedKind(d *decode.Declaration) string {
	if d == nil || !d.IsCandidate() {
		return ""
	}
	kind, ok := object.AddonKind(d.Object.GetObjectKind().GroupVersionKind())
	if !ok || kind.Addon.Tool != &traefikapi.Tool {
		return ""
	}
	return kind.Kind
}

// Decline turns the objects of Traefik's kinds into custom resources if the repository defines the kinds, and routers
// must not serve them, such as when it runs Traefik itself.
func Decline(c *manifest.Compilation) {
	all := c.All
	isDefined := func(d decode.Located) bool {
		return storedKind(d.AsCustom()) != "" && c.Defined[d.AsCustom().Header().GroupKind()]
	}
	first := slices.IndexFunc(all, isDefined)
	if first < 0 {
		return
	}
	cause := slices.IndexFunc(all, func(d decode.Located) bool { return runsTraefik(d) || isUnusableDefaultOption(d) })
	remedy := "remove that to have Mainstay's own routers serve them"
	if cause < 0 {
		cause = slices.IndexFunc(all, func(d decode.Located) bool { return isBypassedRoute(d, all) })
		remedy = "routers cannot serve that, and another route would reach its Service without its middlewares"
	}
	if cause < 0 {
		return
	}
	text := "is only stored, as are the other objects of Traefik, because of %s (%s): " + remedy
	title := all[cause].Name()
	if all[cause].IsCandidate() {
		title = "IngressRoute " + display.Shorten(all[cause].Object.GetName())
	}
	if isUnusableDefaultOption(all[cause]) {
		title = "the default TLSOption"
	}
	c.Note(all[first].ProblemAt(object.CodeNoEffect, all[first].Pos, "", text, title, all[cause].Location()))
	for i := range all {
		if isDefined(all[i]) {
			all[i].Declaration = all[i].AsCustom()
		}
	}
}

// runsTraefik reports whether an object is a workload with Traefik's image.
func runsTraefik(d decode.Located) bool {
	template, _ := d.PodTemplate()
	if d.Kind.Workload == nil || template == nil {
		return false
	}
	return slices.ContainsFunc(template.Spec.Containers, func(c corev1.Container) bool {
		name, _, _ := strings.Cut(path.Base(c.Image), ":")
		return strings.HasSuffix(strings.TrimSuffix(name, "@sha256"), "traefik")
	})
}

// isUnusableDefaultOption reports whether an object is the TLSOption for all hosts, and routers cannot meet it.
func isUnusableDefaultOption(d decode.Located) bool {
	return storedKind(d.Declaration) == "TLSOption" && d.Object.GetName() == traefikapi.TraefikDefault
}

// isBypassedRoute reports whether an object is an IngressRoute with middlewares that routers cannot serve, while they
// can serve another route to the same Service.
func isBypassedRoute(d decode.Located, all []decode.Located) bool {
	custom, ok := d.Object.(*object.Custom)
	if !ok || storedKind(d.Declaration) != "IngressRoute" {
		return false
	}
	for _, route := range specOf[storedSpec](custom).Routes {
		for _, s := range route.Services {
			namespace := cmp.Or(s.Namespace, custom.Namespace, corev1.NamespaceDefault)
			reaches := func(other decode.Located) bool { return routesTo(other, namespace, s.Name) }
			if len(route.Middlewares) > 0 && !strings.Contains(s.Name, "@") && slices.ContainsFunc(all, reaches) {
				return true
			}
		}
	}
	return false
}

// routesTo reports whether an object is an IngressRoute that routers can serve, with a route to a Service.
func routesTo(d decode.Located, namespace, service string) bool {
	r, ok := d.Object.(*traefikapi.IngressRoute)
	if !ok || r.Namespace != namespace {
		return false
	}
	for _, route := range r.Spec.Routes {
		if slices.ContainsFunc(route.Services, func(s traefikapi.TraefikService) bool { return s.Name == service }) {
			return true
		}
	}
	return false
}
