package check

import (
	"cmp"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/rules"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// hostPath is a host and a path. Each pair can belong to only one Ingress.
type hostPath struct {
	host string
	path ingress.Path
	// escaped is the path as written, if it is percent-encoded. Two encodings of the same path do not conflict; the
	// first wins.
	escaped string
	// plain is set for the claim to plain HTTP alone. An Ingress that is limited to that may have a twin for HTTPS.
	plain    bool
	priority int64
}

// routeOwner is the Ingress or route that serves a host and path.
type routeOwner struct {
	decode.Located
	route rules.Route
}

// checkIngresses reports Ingresses that routers cannot serve: unknown annotations, missing Services, and two
// Ingresses that route the same requests to different backends.
func checkIngresses(c *manifest.Compilation) {
	classes := c.IngressClasses()
	owners := make(map[hostPath]routeOwner)
	for d, ing := range manifest.OfType[*networkingv1.Ingress](c.All) {
		if class, _ := traffic.IngressClass(ing); traffic.IngressController(class, classes) != traffic.IngressRouter {
			continue // another controller's rules are unknown here
		}
		for _, p := range rules.Problems(ing) {
			c.Reject(d.FieldProblem(object.CodeUnsupportedValue, p.Field, "%s", p.Message))
		}
		checkAuthSecret(c, d, ing)
		for _, host := range rules.Hosts(ing) {
			servesPlain := rules.ServesPlain(ing, host)
			for _, route := range rules.Routes(ing, host) {
				checkBackends(c, d, &route)
				key := hostPath{host: host, path: route.Rule.Match.Path, priority: route.Rule.Priority}
				if strings.Contains(route.Path, "%") {
					key.escaped = route.Path
				}
				isPlainOnly := route.Rule.Match.Condition != nil
				route.Rule.Match.Condition = nil
				if !isPlainOnly && !claimPath(c, owners, key, routeOwner{d, route}) {
					continue
				}
				key.plain = true
				if servesPlain {
					claimPath(c, owners, key, routeOwner{d, route})
				}
			}
		}
	}
}

// checkDefaultIngressClass reports each class after the first that is marked as the default.
func checkDefaultIngressClass(c *manifest.Compilation) {
	var first *decode.Located
	for d, class := range manifest.OfType[*networkingv1.IngressClass](c.All) {
		switch {
		case !traffic.IsDefaultIngressClass(class):
		case first == nil:
			first = &d
		default:
			const text = "is a second default class; the first is declared at %s"
			field := "metadata.annotations[" + networkingv1.AnnotationIsDefaultIngressClass + "]"
			c.Reject(d.FieldProblem(object.CodeConflict, field, text, first.Location()))
		}
	}
}

// claimPath records the owner of a host and path. If there is already an owner that routes the requests differently, it
// reports a conflict and returns false.
func claimPath(c *manifest.Compilation, owners map[hostPath]routeOwner, key hostPath, owner routeOwner) bool {
	first, taken := owners[key]
	if !taken {
		owners[key] = owner
		return true
	}
	if first.route.ConflictsWith(&owner.route) {
		requests := display.Shorten(cmp.Or(key.path.Value, "any path")) + " on " + display.Shorten(key.host)
		if key.host == ingress.AnyHost {
			requests += " (any host without its own rule)"
		}
		const text = "requests for %s are already routed elsewhere by %s at %s"
		c.Reject(owner.FieldProblem(object.CodeConflict, owner.route.Field, text,
			requests, first.Name(), first.Location()))
		return false
	}
	return true
}

// checkAuthSecret reports a problem if the Secret that lists an Ingress's authorized users is not declared.
func checkAuthSecret(c *manifest.Compilation, d decode.Located, ing *networkingv1.Ingress) {
	name, field := rules.BasicAuthSecret(ing)
	id := manifest.SecretID(d.ID.Namespace, name)
	if name != "" && c.IsMissing(id) && !c.IsFetched(id) {
		c.Reject(manifest.MissingSecret(d, field, id, manifest.AuthFlags))
	}
}

// checkBackends reports a route's references to Services or ports that do not exist.
func checkBackends(c *manifest.Compilation, d decode.Located, route *rules.Route) {
	for i := range route.Rule.Backends {
		field := route.Field + ".backend.service"
		if route.Field == "spec.defaultBackend" {
			field = route.Field + ".service"
		}
		Backend(c, d, field, &route.Rule.Backends[i])
	}
}

// Backend reports a Service or a port that does not exist. field is the path of the backend reference.
func Backend(c *manifest.Compilation, d decode.Located, field string, b *ingress.Backend) {
	id := decode.Identity{Kind: "Service", Namespace: b.Namespace, Name: b.Service}
	target, declared := c.ByID[id]
	switch {
	case !declared &&
		(c.Unparsed.MayDeclare(id.Kind, b.Service) || kube.ReservedServiceReason(b.Namespace, b.Service) != ""):
	case !declared:
		const text = "Service %s is not declared in the repository: %s"
		c.RejectUndeclared(id, d.FieldProblem(object.CodeUndeclaredReference, field+".name", text, id.String(),
			c.Advice(id, "add it")))
	default:
		if problem := backendProblem(target.Object.(*corev1.Service), b); problem != "" {
			c.Reject(d.FieldProblem(object.CodeInvalidReference, field+".port",
				"%s (%s) %s", target.Name(), target.Location(), problem))
		}
	}
}

// backendProblem returns why a Service cannot serve as the given backend, or "" if it can.
func backendProblem(svc *corev1.Service, b *ingress.Backend) string {
	if svc.Spec.Type == corev1.ServiceTypeExternalName {
		return "is of type ExternalName, which routers do not support: run a proxy in a Pod and use the proxy's Service"
	}
	requested := b.PortName
	if b.Port != 0 {
		requested = fmt.Sprint(b.Port)
	}
	var available []string
	var suggestedPort int32
	for _, port := range svc.Spec.Ports {
		name := fmt.Sprint(port.Port)
		switch {
		case cmp.Or(port.Protocol, corev1.ProtocolTCP) != corev1.ProtocolTCP:
			name = traffic.FormatPort(&port)
		case port.Port == b.Port, b.Port == 0 && port.Name == b.PortName:
			return ""
		case b.Port != 0 && port.TargetPort.IntVal == b.Port:
			suggestedPort = cmp.Or(suggestedPort, port.Port)
		}
		if port.Name != "" {
			name += " (" + display.Shorten(port.Name) + ")"
		}
		available = append(available, name)
	}
	if suggestedPort != 0 {
		return fmt.Sprintf("has no port %s (that is a targetPort): use Service port %d", requested, suggestedPort)
	}
	return fmt.Sprintf("has no port %s: it has %s", display.Shorten(requested), strings.Join(available, ", "))
}

// routerPorts returns the ports on which routers serve an Ingress or an IngressRoute. Other objects have none.
func routerPorts(obj object.Object, classes []*networkingv1.IngressClass) []int32 {
	var class string
	var usesTLS bool
	switch o := obj.(type) {
	case *networkingv1.Ingress:
		class, _ = traffic.IngressClass(o)
		usesTLS = len(rules.TLS(o)) > 0
	case *traefikapi.IngressRoute:
		class, _ = traffic.IngressRouteClass(o)
		usesTLS = rules.RouteUsesTLS(o)
	default:
		return nil
	}
	switch {
	case traffic.IngressController(class, classes) != traffic.IngressRouter:
		return nil
	case usesTLS:
		return []int32{rules.HTTPPort, rules.HTTPSPort}
	}
	return []int32{rules.HTTPPort}
}
