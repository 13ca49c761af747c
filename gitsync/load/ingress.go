package load

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/mainstay-cluster/mainstay/ingress"
	"github.com/mainstay-cluster/mainstay/ingress/rules"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/object/kube"
)

// pathOfHost is a host and a path. Only one Ingress can own each such pair.
type pathOfHost struct {
	host string
	path ingress.Path
}

// owner is the Ingress or route that serves a host and path.
type owner struct {
	located
	route rules.Route
}

// ingresses reports Ingresses that routers cannot serve: unknown classes and annotations, missing Services, and two
// Ingresses that route the same requests to different backends.
func (c *cross) ingresses(all []located, missed *unread) {
	classes := c.ingressClasses(all)
	owners := make(map[pathOfHost]owner)
	for _, d := range all {
		ing, ok := d.Object.(*networkingv1.Ingress)
		if !ok {
			continue
		}
		class, field := object.IngressClass(ing)
		switch controller := object.IngressController(class, classes); {
		case controller == "" && !missed.mayDeclare("IngressClass", class):
			const text = "IngressClass %s is not declared in the repository: " +
				"leave the class out, or declare it with the controller %s"
			c.add(d.fieldProblem(field, text, object.Shorten(class), object.IngressRouter))
		case controller != object.IngressRouter:
			continue // another controller's rules are unknown here
		}
		for _, p := range rules.Problems(ing) {
			c.add(d.fieldProblem(p.Field, "%s", p.Message))
		}
		c.routerUsers(d, ing, missed)
		for _, host := range rules.Hosts(ing) {
			for _, route := range rules.Routes(ing, host) {
				c.backends(d, &route, missed)
				c.ownPath(owners, pathOfHost{host, route.Rule.Match.Path}, owner{d, route})
			}
		}
	}
}

// ingressClasses returns the declared classes. It reports a problem if more than one is marked as the default.
func (c *cross) ingressClasses(all []located) (classes []*networkingv1.IngressClass) {
	var first *located
	for i := range all {
		d := &all[i]
		class, ok := d.Object.(*networkingv1.IngressClass)
		if !ok {
			continue
		}
		classes = append(classes, class)
		switch {
		case !object.IsDefaultIngressClass(class):
		case first == nil:
			first = d
		default:
			const text = "is a second default class; the first is declared at %s"
			field := "metadata.annotations[" + networkingv1.AnnotationIsDefaultIngressClass + "]"
			c.add(d.fieldProblem(field, text, first.place()))
		}
	}
	return classes
}

// ownPath records the owner of a host and path. It reports a later Ingress that routes the same requests differently.
func (c *cross) ownPath(owners map[pathOfHost]owner, at pathOfHost, o owner) {
	first, taken := owners[at]
	if !taken {
		owners[at] = o
		return
	}
	if first.route.Rivals(&o.route) {
		what := object.Shorten(cmp.Or(at.path.Value, "any path")) + " of " + object.Shorten(at.host)
		if at.host == ingress.AnyHost {
			what += ", which is every other host,"
		}
		const text = "requests for %s are led elsewhere already by %s at %s"
		c.add(o.fieldProblem(o.route.Field, text, what, first.title(), first.place()))
	}
}

// routerUsers reports a problem if the Secret that lists an Ingress's authorized users is not declared.
func (c *cross) routerUsers(d located, ing *networkingv1.Ingress, missed *unread) {
	name, field := rules.UsersOf(ing)
	id := identity{kind: "Secret", namespace: d.id.namespace, name: name}
	if _, declared := c.byIdentity[id]; name != "" && !declared && !missed.mayDeclare(id.kind, name) {
		c.add(d.fieldProblem(field, "Secret %s is not declared in the repository: add it", id.shown()))
	}
}

// backends reports Services and ports of a route that do not exist.
func (c *cross) backends(d located, route *rules.Route, missed *unread) {
	for i := range route.Rule.Backends {
		field := route.Field + ".backend.service"
		if route.Field == "spec.defaultBackend" {
			field = route.Field + ".service"
		}
		c.backend(d, field, &route.Rule.Backends[i], missed)
	}
}

// backend reports a Service or a port that does not exist. field is the path of the reference that holds both.
func (c *cross) backend(d located, field string, b *ingress.Backend, missed *unread) {
	id := identity{kind: "Service", namespace: b.Namespace, name: b.Service}
	target, declared := c.byIdentity[id]
	switch {
	case !declared && (missed.mayDeclare(id.kind, b.Service) || kube.KeptByCluster(b.Namespace, b.Service) != ""):
	case !declared:
		const text = "Service %s is not declared in the repository: add it"
		c.add(d.fieldProblem(field+".name", text, id.shown()))
	default:
		if why := unfitForRouter(target.Object.(*corev1.Service), b); why != "" {
			c.add(d.fieldProblem(field+".port", "Service %s (%s) %s", id.shown(), target.place(), why))
		}
	}
}

// unfitForRouter returns why a Service cannot serve as the given backend, or "" if it can.
func unfitForRouter(svc *corev1.Service, b *ingress.Backend) string {
	if svc.Spec.Type == corev1.ServiceTypeExternalName {
		return "is of type ExternalName, which routers do not follow: run a proxy in a Pod and name its Service"
	}
	wanted := b.PortName
	if b.Port != 0 {
		wanted = fmt.Sprint(b.Port)
	}
	var has []string
	var meant int32
	for _, port := range svc.Spec.Ports {
		name := fmt.Sprint(port.Port)
		switch {
		case cmp.Or(port.Protocol, corev1.ProtocolTCP) != corev1.ProtocolTCP:
			name = object.PortText(&port)
		case port.Port == b.Port, b.Port == 0 && port.Name == b.PortName:
			return ""
		case b.Port != 0 && port.TargetPort.IntVal == b.Port:
			meant = cmp.Or(meant, port.Port)
		}
		if port.Name != "" {
			name += " (" + object.Shorten(port.Name) + ")"
		}
		has = append(has, name)
	}
	if meant != 0 {
		return fmt.Sprintf("has no port %s: want %d, which leads to that port of its Pods", wanted, meant)
	}
	return fmt.Sprintf("has no port %s: it has %s", object.Shorten(wanted), strings.Join(has, ", "))
}

// ingressNotes returns notes on Ingresses that will not be served as their manifests suggest, and on certificates that
// clients will reject.
func (c *cross) ingressNotes(all []located) (notes []object.Problem) {
	classes := (&cross{}).ingressClasses(all)
	hasCA := hasAuthority(all)
	count := make(map[string]int)
	var first []located
	for _, d := range all {
		ing, ok := d.Object.(*networkingv1.Ingress)
		if !ok {
			continue
		}
		class, _ := object.IngressClass(ing)
		if count[class]++; count[class] == 1 {
			first = append(first, d)
		}
		if object.IngressController(class, classes) == object.IngressRouter {
			notes = append(notes, c.certificateNotes(d, ing, hasCA)...)
		}
	}
	for _, d := range first {
		class, field := object.IngressClass(d.Object.(*networkingv1.Ingress))
		if text := classNote(class, classes); text != "" {
			if more := count[class] - 1; more > 0 {
				text += fmt.Sprintf(" (and %d more)", more)
			}
			notes = append(notes, d.fieldProblem(field, "%s", text))
		}
	}
	return notes
}

// classNote returns a note on an Ingress's class, or "" if none is needed.
func classNote(class string, classes []*networkingv1.IngressClass) string {
	declared := slices.ContainsFunc(classes, func(c *networkingv1.IngressClass) bool { return c.Name == class })
	controller := object.IngressController(class, classes)
	switch {
	case controller == object.IngressRouter && !declared && class != "" && class != object.DefaultIngressClass:
		return "no IngressClass " + class + " is declared, so Mainstay's own routers serve this Ingress"
	case controller != object.IngressRouter && controller != "":
		return "this Ingress is left to " + object.Shorten(controller) + ", the controller of its class; " +
			"Mainstay's own routers serve the class " + object.DefaultIngressClass
	}
	return ""
}

// certificateNotes returns notes on an Ingress's certificates that are missing or do not fit its hosts. hasCA says
// whether the cluster has a CA configured to issue certificates.
func (c *cross) certificateNotes(d located, ing *networkingv1.Ingress, hasCA bool) (notes []object.Problem) {
	for i, tls := range ing.Spec.TLS {
		for j, host := range tls.Hosts {
			if !servesName(ing, host) {
				const text = "no rule of this Ingress has the host %s, so it is not served with this certificate"
				field := fmt.Sprintf("spec.tls[%d].hosts[%d]", i, j)
				notes = append(notes, d.fieldProblem(field, text, object.Shorten(host)))
			}
		}
		if tls.SecretName == "" {
			continue
		}
		field := fmt.Sprintf("spec.tls[%d].secretName", i)
		id := identity{kind: "Secret", namespace: d.id.namespace, name: tls.SecretName}
		secret, declared := c.byIdentity[id]
		if !declared {
			if text := whyNotIssued(tls.Hosts, hasCA); text != "" {
				notes = append(notes, d.fieldProblem(field, "Secret %s is not declared, "+text, id.shown()))
			}
			continue
		}
		certificate, err := ingress.ReadCertificate(secret.Object.(*corev1.Secret).Data)
		for j := 0; err == nil && j < len(tls.Hosts); j++ {
			err = ingress.CheckCertificate(certificate, tls.Hosts[j], time.Time{})
		}
		if err != nil {
			const text = "browsers will warn of the certificate in Secret %s (%s): %v"
			notes = append(notes, d.fieldProblem(field, text, id.shown(), secret.place(), err))
		}
	}
	return notes
}

// servesName reports whether name is one of the Ingress's hosts, or overlaps with one through a wildcard.
func servesName(ing *networkingv1.Ingress, name string) bool {
	return slices.ContainsFunc(rules.Hosts(ing), func(host string) bool {
		return rules.Covers(host, name) || rules.Covers(name, host)
	})
}

// hasAuthority reports whether the Cluster configures a CA to issue certificates.
func hasAuthority(all []located) bool {
	return slices.ContainsFunc(all, func(d located) bool {
		cluster, ok := d.Object.(*object.Cluster)
		return ok && cluster.Spec.Certificates != nil
	})
}

// whyNotIssued returns why no CA will issue a certificate for hosts that have none in Git, or "" if one will.
func whyNotIssued(hosts []string, hasCA bool) string {
	switch {
	case !hasCA:
		return "so browsers will warn of the certificate: " +
			"add it, or name an authority in spec.certificates of the Cluster"
	case slices.ContainsFunc(hosts, func(host string) bool { return strings.Contains(host, "*") }):
		return "and authorities sign for wildcards only by DNS records, which Mainstay does not make: add it"
	}
	return ""
}

// fieldProblem returns a problem with a field of the declaration. It looks up the field's position in the manifest.
func (d located) fieldProblem(field, format string, args ...any) object.Problem {
	path, at := d.where(d.at)
	o := Object{declaration: d.declaration, Path: path, Line: at.line}
	p := object.Problem{
		Object:  d.title(),
		Field:   shownField(d.Kind.Kind, field),
		Message: fmt.Sprintf(format, args...),
	}
	p.Path, p.Line, p.Column = o.Position(field)
	return p
}
