package traefik

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/rules"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik/config"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/check"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// middlewareChecker checks the references to and from middlewares.
type middlewareChecker struct {
	*manifest.Compilation
	classes []*networkingv1.IngressClass
	used    map[string]bool // the middlewares that routes use, as namespace/name
	// projects has the sorted namespaces of the Compose projects that define a middleware, by its name.
	projects map[string][]string
}

// Check checks IngressRoutes, and the middlewares of all kinds of routes. If the repository declares the definition of
// IngressRoutes, their problems are only notes, and routers reject the affected requests.
func Check(c *manifest.Compilation) {
	c.Reject(sharedHostProblems(c.All)...)
	c.Note(sharedRuleNotes(c.All)...)
	m := middlewareChecker{c, c.IngressClasses(), map[string]bool{}, definingProjects(c.All)}
	for _, d := range c.All {
		switch o := d.Object.(type) {
		case *networkingv1.Ingress:
			m.checkIngress(d, o)
		case *gatewayv1.HTTPRoute:
			m.checkExtensions(d, o)
		}
	}
	before := len(c.Problems)
	for d, route := range manifest.OfType[*traefikapi.IngressRoute](c.All) {
		c.Note(m.checkIngressRoute(d, route)...)
	}
	for d, middleware := range manifest.OfType[*traefikapi.Middleware](c.All) {
		if m.used[d.ID.Namespace+"/"+d.ID.Name] {
			m.checkMiddleware(d, middleware)
		}
	}
	if definesIngressRoutes(c) {
		for _, p := range c.Problems[before:] {
			p.Message += "; until then, routers reject the affected requests"
			c.Note(p)
		}
		c.Problems = c.Problems[:before]
	}
}

func definingProjects(all []decode.Located) map[string][]string {
	projects := map[string][]string{}
	for _, d := range all {
		if m, ok := d.Object.(*traefikapi.Middleware); ok && m.Labels[object.ComposeProjectLabel] != "" {
			projects[m.Name] = append(projects[m.Name], d.ID.Namespace)
		}
	}
	for _, namespaces := range projects {
		slices.Sort(namespaces)
	}
	return projects
}

func definesIngressRoutes(c *manifest.Compilation) bool {
	return c.Defined[schema.GroupKind{Group: traefikapi.Tool.Version.Group, Kind: "IngressRoute"}] ||
		c.Defined[schema.GroupKind{Group: traefikapi.OldGroup, Kind: "IngressRoute"}]
}

func (m middlewareChecker) checkIngress(d decode.Located, ing *networkingv1.Ingress) {
	if class, _ := traffic.IngressClass(ing); traffic.IngressController(class, m.classes) != traffic.IngressRouter {
		return
	}
	for _, step := range rules.Middlewares(ing, rules.Hosts(ing)[0]) {
		switch {
		case step.ForwardAuth != nil:
			m.checkAuthService(d, "metadata.annotations["+object.AuthURLAnnotation+"]", step.ForwardAuth)
		case strings.Contains(step.Name, "@"): // rules.Problems reports the others
			m.checkReference(d, "metadata.annotations["+object.MiddlewaresAnnotation+"]", step)
		}
	}
}

func (m middlewareChecker) checkExtensions(d decode.Located, route *gatewayv1.HTTPRoute) {
	for i := range route.Spec.Rules {
		for j, f := range route.Spec.Rules[i].Filters {
			if f.ExtensionRef != nil {
				field := fmt.Sprintf("spec.rules[%d].filters[%d].extensionRef.name", i, j)
				name := route.Namespace + "/" + string(f.ExtensionRef.Name)
				m.checkReference(d, field, ingress.Middleware{Name: name})
			}
		}
	}
}

func (m middlewareChecker) checkIngressRoute(d decode.Located, r *traefikapi.IngressRoute) (notes []object.Problem) {
	if class, field := traffic.IngressRouteClass(r); traffic.IngressController(class,
		m.classes) != traffic.IngressRouter {
		text := check.ClassNote("IngressRoute", class, m.classes)
		return []object.Problem{d.FieldProblem(object.CodeSubstituted, field, "%s", text)}
	}
	for i, route := range r.Spec.Routes {
		for j, ref := range route.Middlewares {
			field := fmt.Sprintf("spec.routes[%d].middlewares[%d].name", i, j)
			m.checkReference(d, field, traefik.Reference(ref, r.Namespace))
		}
		for j, s := range route.Services {
			if s.Name != traefikapi.NoopService {
				field := fmt.Sprintf("spec.routes[%d].services[%d]", i, j)
				check.Backend(m.Compilation, d, field, new(rules.RouteBackend(r, &s)))
			}
		}
	}
	if options := traefikapi.RouteOptions(r); options != "" && !m.mayExist("TLSOption", options) {
		m.Reject(d.FieldProblem(object.CodeUndeclaredReference, "spec.tls.options.name",
			"TLSOption %s is not declared in the repository: add it", display.Shorten(options)))
	}
	secret, ok := rules.RouteCertificate(r)
	id := manifest.SecretID(secret.Namespace, secret.Name)
	if _, declared := m.ByID[id]; !ok || declared || m.IsCreated(id) {
		return nil
	}
	switch text := check.WhyNotIssued(id, traefikapi.RouteHosts(r), m.Settings.Certificates != nil); {
	case text == "":
	case r.Spec.TLS.SecretName == "":
		notes = append(notes, d.FieldProblem(object.CodeInvalidCertificate, "spec.tls.certResolver",
			"gets no certificate, unless the Cluster's spec.certificates has a CA and each rule has a Host"))
	default:
		notes = append(notes, d.FieldProblem(object.CodeInvalidCertificate, "spec.tls.secretName",
			"Secret %s is not declared, "+text, id.String()))
	}
	return notes
}

// mayExist reports whether a reference names an object that is declared, or that could not be read.
func (m middlewareChecker) mayExist(kind, reference string) bool {
	return slices.ContainsFunc(traefik.Candidates(reference), func(ref config.Ref) bool {
		return !m.IsMissing(decode.Identity{Kind: kind, Namespace: ref.Namespace, Name: ref.Name})
	})
}

func findMiddleware(c *manifest.Compilation, ref config.Ref) *config.Middleware {
	d, ok := c.ByID[decode.Identity{Kind: "Middleware", Namespace: ref.Namespace, Name: ref.Name}]
	if !ok {
		return nil
	}
	return &d.Object.(*traefikapi.Middleware).Spec
}

// checkReference reports a reference to a middleware that routers could not resolve.
func (m middlewareChecker) checkReference(d decode.Located, field string, reference ingress.Middleware) {
	if traefik.CheckReference(reference.Name) != nil && d.ID.Kind != "HTTPRoute" {
		return // reported with the object
	}
	find := func(ref config.Ref) *config.Middleware { return findMiddleware(m.Compilation, ref) }
	projects := func(name string) []string { return m.projects[name] }
	steps, err := traefik.Resolve([]ingress.Middleware{reference}, find, projects)
	for _, step := range steps {
		m.used[step.Name] = true
	}
	switch missing, isMissing := errors.AsType[*traefik.MissingError](err); {
	case err == nil, isMissing && m.mayExist("Middleware", missing.Reference):
	case isMissing:
		p := d.FieldProblem(object.CodeUndeclaredReference, field, "%s", whyMissing(d, missing.Reference))
		p.Subject = "Middleware " + display.Shorten(missing.Reference)
		m.Reject(p)
	default:
		m.Reject(d.FieldProblem(object.CodeInvalidReference, field, "%s", display.OneLine(err.Error())))
	}
}

// whyMissing returns the message for an object's reference to a middleware that does not exist.
func whyMissing(d decode.Located, reference string) string {
	reference = display.Shorten(reference)
	if strings.HasSuffix(reference, traefik.DockerProvider) {
		return "no label in any Compose project defines the middleware " + reference + ": add it, or correct the name"
	}
	name, isFile := strings.CutPrefix(reference, corev1.NamespaceDefault+"/")
	if isFile && d.Object.GetLabels()[object.ComposeProjectLabel] != "" {
		return fmt.Sprintf("the middleware %s@file is not defined exactly once in the YAML files of Git that "+
			"Traefik's file provider reads: commit its file, or add a Middleware %[1]s in the namespace default", name)
	}
	return "Middleware " + reference + " is not declared in the repository, or is only stored: add it, or correct it"
}

// checkMiddleware checks the Service or the Secret that a Middleware needs.
func (m middlewareChecker) checkMiddleware(d decode.Located, middleware *traefikapi.Middleware) {
	steps, _ := traefik.Translate(&middleware.Spec, middleware.Namespace) // validation reports the problems
	for _, step := range steps {
		if step.ForwardAuth != nil {
			m.checkAuthService(d, "spec.forwardAuth.address", step.ForwardAuth)
		}
		if step.Login != nil {
			m.checkUsers(d, manifest.SecretID(d.ID.Namespace, step.Login.Users.Name))
		}
	}
}

func (m middlewareChecker) checkAuthService(d decode.Located, field string, auth *ingress.ForwardAuth) {
	if auth.Backend == nil {
		return
	}
	before := len(m.Problems)
	check.Backend(m.Compilation, d, field, auth.Backend)
	for i := before; i < len(m.Problems); i++ { // a URL has no fields of its own
		p := &m.Problems[i]
		at := d.FieldProblem(p.Code, field, "%s", p.Message)
		at.Subject, at.Unverified = p.Subject, p.Unverified
		*p = at
	}
}

func (m middlewareChecker) checkUsers(d decode.Located, id decode.Identity) {
	const field = "spec.basicAuth.secret"
	declared, ok := m.ByID[id]
	if !ok {
		if !m.IsFetched(id) && !m.Unparsed.MayDeclare(id.Kind, id.Name) {
			m.Reject(manifest.MissingSecret(d, field, id, manifest.AuthFlags))
		}
		return
	}
	if secret := declared.Object.(*corev1.Secret); secret.Type != corev1.SecretTypeBasicAuth && len(secret.Data) != 1 {
		const text = "%s (%s) must have one key with an htpasswd file, or the type %s"
		m.Reject(d.FieldProblem(object.CodeInvalidReference, field, text,
			declared.Name(), declared.Location(), corev1.SecretTypeBasicAuth))
	}
}
