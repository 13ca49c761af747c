package check

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/addon/traefik/traefikapi"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/rules"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik/config"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// middlewareChecker checks the references to and from middlewares.
type middlewareChecker struct {
	*checker
	unparsed *decode.Unparsed
	classes  []*networkingv1.IngressClass
	used     map[string]bool // the middlewares that routes use, as namespace/name
	// projects has the sorted namespaces of the Compose projects that define a middleware, by its name.
	projects map[string][]string
}

// checkMiddlewares checks IngressRoutes, and the middlewares of all kinds of routes. If the repository declares the
// definition of IngressRoutes, their problems are only notes, and routers reject the affected requests.
func (c *checker) checkMiddlewares(all []decode.Located, unparsed *decode.Unparsed) (notes []object.Problem) {
	m := middlewareChecker{c, unparsed, (&checker{}).ingressClasses(all), map[string]bool{}, definingProjects(all)}
	for _, d := range all {
		switch o := d.Object.(type) {
		case *networkingv1.Ingress:
			m.checkIngress(d, o)
		case *gatewayv1.HTTPRoute:
			m.checkExtensions(d, o)
		}
	}
	before := len(c.problems)
	for _, d := range all {
		if route, ok := d.Object.(*object.IngressRoute); ok {
			notes = append(notes, m.checkIngressRoute(d, route, all)...)
		}
	}
	for _, d := range all {
		if middleware, ok := d.Object.(*object.Middleware); ok && m.used[d.ID.Namespace+"/"+d.ID.Name] {
			m.checkMiddleware(d, middleware)
		}
	}
	if c.definesIngressRoutes() {
		for _, p := range c.problems[before:] {
			p.Message += "; until then, routers reject the affected requests"
			notes = append(notes, p)
		}
		c.problems = c.problems[:before]
	}
	return notes
}

func definingProjects(all []decode.Located) map[string][]string {
	projects := map[string][]string{}
	for _, d := range all {
		if m, ok := d.Object.(*object.Middleware); ok && m.Labels[object.ComposeProjectLabel] != "" {
			projects[m.Name] = append(projects[m.Name], d.ID.Namespace)
		}
	}
	for _, namespaces := range projects {
		slices.Sort(namespaces)
	}
	return projects
}

func (c *checker) definesIngressRoutes() bool {
	return slices.ContainsFunc([]string{object.TraefikVersion.Group, object.OldTraefikGroup}, func(group string) bool {
		_, ok := c.byIdentity[decode.Identity{Kind: "CustomResourceDefinition", Name: "ingressroutes." + group}]
		return ok
	})
}

func (m middlewareChecker) checkIngress(d decode.Located, ing *networkingv1.Ingress) {
	if class, _ := object.IngressClass(ing); object.IngressController(class, m.classes) != object.IngressRouter {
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

func (m middlewareChecker) checkIngressRoute(
	d decode.Located, r *object.IngressRoute, all []decode.Located,
) (notes []object.Problem) {
	if class, field := object.IngressRouteClass(r); object.IngressController(class, m.classes) != object.IngressRouter {
		text := strings.Replace(classNote(class, m.classes), "this Ingress", "this IngressRoute", 1)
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
				m.checkBackend(d, field, new(rules.RouteBackend(r, &s)), m.unparsed)
			}
		}
	}
	if options := traefikapi.RouteOptions(r); options != "" && !m.mayExist("TLSOption", options) {
		m.add(d.FieldProblem(object.CodeUndeclaredReference, "spec.tls.options.name",
			"TLSOption %s is not declared in the repository: add it", object.Shorten(options)))
	}
	secret, ok := rules.RouteCertificate(r)
	id := decode.Identity{Kind: "Secret", Namespace: secret.Namespace, Name: secret.Name}
	if _, declared := m.byIdentity[id]; !ok || declared || m.isFetched(id) || m.isIssued(id) {
		return nil
	}
	switch text := whyNotIssued(id, traefikapi.RouteHosts(r), hasIssuer(all)); {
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
		_, declared := m.byIdentity[decode.Identity{Kind: kind, Namespace: ref.Namespace, Name: ref.Name}]
		return declared || m.unparsed.MayDeclare(kind, ref.Name)
	})
}

func (c *checker) findMiddleware(ref config.Ref) *config.Middleware {
	d, ok := c.byIdentity[decode.Identity{Kind: "Middleware", Namespace: ref.Namespace, Name: ref.Name}]
	if !ok {
		return nil
	}
	return &d.Object.(*object.Middleware).Spec
}

// checkReference reports a reference to a middleware that routers could not resolve.
func (m middlewareChecker) checkReference(d decode.Located, field string, reference ingress.Middleware) {
	if traefik.CheckReference(reference.Name) != nil && d.ID.Kind != "HTTPRoute" {
		return // reported with the object
	}
	projects := func(name string) []string { return m.projects[name] }
	steps, err := traefik.Resolve([]ingress.Middleware{reference}, m.findMiddleware, projects)
	for _, step := range steps {
		m.used[step.Name] = true
	}
	switch missing, isMissing := errors.AsType[*traefik.MissingError](err); {
	case err == nil, isMissing && m.mayExist("Middleware", missing.Reference):
	case isMissing:
		p := d.FieldProblem(object.CodeUndeclaredReference, field, "%s", whyMissing(d, missing.Reference))
		p.Subject = "Middleware " + object.Shorten(missing.Reference)
		m.add(p)
	default:
		m.add(d.FieldProblem(object.CodeInvalidReference, field, "%s", object.OneLine(err.Error())))
	}
}

// whyMissing returns the message for an object's reference to a middleware that does not exist.
func whyMissing(d decode.Located, reference string) string {
	reference = object.Shorten(reference)
	if strings.HasSuffix(reference, traefik.DockerProvider) {
		return "no label in any Compose project defines the middleware " + reference + ": add it, or correct the name"
	}
	name, isFile := strings.CutPrefix(reference, corev1.NamespaceDefault+"/")
	if isFile && d.Object.GetLabels()[object.ComposeProjectLabel] != "" {
		return fmt.Sprintf("the middleware %s@file is in Traefik's own configuration, which Mainstay does not read: "+
			"add a manifest with a Middleware %[1]s in the namespace default", name)
	}
	return "Middleware " + reference + " is not declared in the repository, or is only stored: add it, or correct it"
}

// addMissingMiddlewares finds what checkReference does not report as long as any project's objects are unknown.
func (s *surveyor) addMissingMiddlewares() {
	declared := map[string]bool{}
	for _, d := range s.Objects {
		if d.ID.Kind == "Middleware" && d.ID.Namespace == corev1.NamespaceDefault {
			declared[d.ID.Name] = true
		}
	}
	for _, d := range s.Objects {
		route, ok := d.Object.(*object.IngressRoute)
		v := s.of(d.Application)
		if !ok || v == nil || v.Kind != object.ComposeKind {
			continue
		}
		for _, rule := range route.Spec.Routes {
			for _, ref := range rule.Middlewares {
				if ref.Namespace == corev1.NamespaceDefault && !declared[ref.Name] {
					v.FileMiddlewares = append(v.FileMiddlewares, ref.Name)
					v.raise(CannotRun, "Middleware default/"+ref.Name+" is not declared")
				}
			}
		}
	}
}

// checkMiddleware checks the Service or the Secret that a Middleware needs.
func (m middlewareChecker) checkMiddleware(d decode.Located, middleware *object.Middleware) {
	steps, _ := traefik.Translate(&middleware.Spec, middleware.Namespace) // validation reports the problems
	for _, step := range steps {
		if step.ForwardAuth != nil {
			m.checkAuthService(d, "spec.forwardAuth.address", step.ForwardAuth)
		}
		if step.Login != nil {
			m.checkUsers(d, decode.Identity{Kind: "Secret", Namespace: d.ID.Namespace, Name: step.Login.Users.Name})
		}
	}
}

func (m middlewareChecker) checkAuthService(d decode.Located, field string, auth *ingress.ForwardAuth) {
	if auth.Backend == nil {
		return
	}
	before := len(m.problems)
	m.checkBackend(d, field, auth.Backend, m.unparsed)
	for i := before; i < len(m.problems); i++ { // a URL has no fields of its own
		p := &m.problems[i]
		at := d.FieldProblem(p.Code, field, "%s", p.Message)
		at.Subject = p.Subject
		*p = at
	}
}

func (m middlewareChecker) checkUsers(d decode.Located, id decode.Identity) {
	const field = "spec.basicAuth.secret"
	declared, ok := m.byIdentity[id]
	if !ok {
		if !m.isFetched(id) && !m.unparsed.MayDeclare(id.Kind, id.Name) {
			m.addUndeclared(id, d.FieldProblem(object.CodeUndeclaredReference, field,
				"Secret %s is not declared in the repository: create it with %s",
				id.String(), createCommand(id, authFlags)))
		}
		return
	}
	if secret := declared.Object.(*corev1.Secret); secret.Type != corev1.SecretTypeBasicAuth && len(secret.Data) != 1 {
		const text = "Secret %s (%s) must have one key with an htpasswd file, or the type %s"
		m.add(d.FieldProblem(object.CodeInvalidReference, field, text,
			id.String(), declared.Location(), corev1.SecretTypeBasicAuth))
	}
}

// routerPorts returns the ports on which routers serve an Ingress or an IngressRoute. Other objects have none.
func routerPorts(obj object.Object, classes []*networkingv1.IngressClass) []int32 {
	var class string
	var usesTLS bool
	switch o := obj.(type) {
	case *networkingv1.Ingress:
		class, _ = object.IngressClass(o)
		usesTLS = len(rules.TLS(o)) > 0
	case *object.IngressRoute:
		class, _ = object.IngressRouteClass(o)
		usesTLS = rules.RouteUsesTLS(o)
	default:
		return nil
	}
	switch {
	case object.IngressController(class, classes) != object.IngressRouter:
		return nil
	case usesTLS:
		return []int32{rules.HTTPPort, rules.HTTPSPort}
	}
	return []int32{rules.HTTPPort}
}
