package check

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik/config"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/internal/privilege"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// checkFollowed keeps the project of each submodule in spec.follow within its namespace. Package compose has done that
// for its files, volumes and networks.
func checkFollowed(c *manifest.Compilation) {
	hosts := sync.OnceValue(func() map[string][]string { return namespacesByHost(c) })
	for _, d := range c.All {
		if !d.Application.IsFollowed() {
			continue
		}
		f := followedObject{c, d}
		f.checkPrivileges()
		switch o := d.Object.(type) {
		case *traefikapi.IngressRoute:
			f.checkHosts(o, hosts())
			for i, route := range o.Spec.Routes {
				f.checkMiddlewares(fmt.Sprintf("spec.routes[%d].middlewares", i), route.Middlewares)
			}
		case *traefikapi.Middleware:
			f.checkMiddleware(&o.Spec)
		}
	}
}

type followedObject struct {
	report *manifest.Compilation
	decode.Located
}

func (f followedObject) refuse(field, what, remedy string) {
	if f.Application.IsPreview {
		const text = "%s, but a preview runs unreviewed code, and so reaches only its own project"
		f.report.Reject(f.FieldProblem(object.CodeAdmissionDenied, field, text, display.OneLine(what)))
		return
	}
	const text = "%s, but a followed repository reaches only its own project: %s"
	f.report.Reject(f.FieldProblem(object.CodeAdmissionDenied, field, text, display.OneLine(what), remedy))
}

func (f followedObject) checkPrivileges() {
	for _, grant := range privilege.Of(f.Object) {
		if grant.Class != privilege.Build {
			f.refuse(grant.Field.String(), grant.Message, "remove that, or take the submodule out of spec.follow")
		}
	}
}

func namespacesByHost(c *manifest.Compilation) map[string][]string {
	all := map[string][]string{}
	for _, d := range c.All {
		for host := range hostFields(d.Object) {
			all[host] = append(all[host], d.ID.Namespace)
		}
	}
	return all
}

func (f followedObject) checkHosts(route *traefikapi.IngressRoute, namespaces map[string][]string) {
	const field = "spec.routes[0].match"
	for _, host := range traefikapi.RouteHosts(route) {
		_, domain, _ := strings.Cut(host, ".")
		others := slices.Concat(namespaces[host], namespaces["*."+domain])
		others = slices.DeleteFunc(others, func(namespace string) bool { return namespace == f.ID.Namespace })
		switch {
		case strings.Contains(host, "*"):
			f.refuse(field, "may match the hosts of other projects", "name each host")
		case len(others) > 0:
			f.refuse(field, "names a host of "+others[0], "use another host")
		}
	}
}

// checkMiddlewares refuses those of other namespaces, which may add a secret header.
func (f followedObject) checkMiddlewares(field string, refs []config.Ref) {
	for i, ref := range refs {
		if !strings.HasPrefix(traefik.Reference(ref, f.ID.Namespace).Name, f.ID.Namespace+"/") {
			f.refuse(fmt.Sprintf("%s[%d].name", field, i), "uses another project's middleware", "define it here")
		}
	}
}

func (f followedObject) checkMiddleware(m *config.Middleware) {
	if m.Chain != nil {
		f.checkMiddlewares("spec.chain.middlewares", m.Chain.Middlewares)
	}
	if m.ForwardAuth == nil {
		return
	}
	backend, _ := ingress.AuthBackend(m.ForwardAuth.Address, f.ID.Namespace) // validation reports errors
	if backend == nil || backend.Namespace != f.ID.Namespace {
		f.refuse("spec.forwardAuth.address", "has the router call another server", "name one of its services")
	}
}
