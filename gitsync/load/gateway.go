package load

import (
	"fmt"
	"iter"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/ingress"
	"github.com/mainstay-cluster/mainstay/ingress/gateway"
	"github.com/mainstay-cluster/mainstay/ingress/rules"
	"github.com/mainstay-cluster/mainstay/object"
)

// tree resolves the references of Gateways and routes against the objects of a repository.
type tree struct {
	*cross
	grants map[string][]*gatewayv1.ReferenceGrant // by namespace
}

func (c *cross) tree(all []located) tree {
	t := tree{c, map[string][]*gatewayv1.ReferenceGrant{}}
	for _, d := range all {
		if grant, ok := d.Object.(*gatewayv1.ReferenceGrant); ok {
			t.grants[grant.Namespace] = append(t.grants[grant.Namespace], grant)
		}
	}
	return t
}

func (t tree) Gateway(namespace, name string) *gatewayv1.Gateway {
	return declared[*gatewayv1.Gateway](t, identity{kind: "Gateway", namespace: namespace, name: name})
}

func (t tree) Namespace(name string) *corev1.Namespace {
	return declared[*corev1.Namespace](t, identity{kind: "Namespace", name: name})
}

func (t tree) Service(namespace, name string) *corev1.Service {
	return declared[*corev1.Service](t, identity{kind: "Service", namespace: namespace, name: name})
}

func (t tree) Secret(namespace, name string) *corev1.Secret {
	return declared[*corev1.Secret](t, identity{kind: "Secret", namespace: namespace, name: name})
}

func (t tree) Grants(namespace string) iter.Seq[*gatewayv1.ReferenceGrant] {
	return slices.Values(t.grants[namespace])
}

func declared[T object.Object](t tree, id identity) (found T) {
	if d, ok := t.byIdentity[id]; ok {
		found, _ = d.Object.(T) // cannot fail: each kind has one Go type
	}
	return found
}

// gateways reports Gateway API objects that routers cannot serve: dangling or forbidden references, and ports that are
// requested both with and without TLS.
func (c *cross) gateways(all []located, missed *unread) {
	t := c.tree(all)
	for _, d := range all {
		if gw, ok := d.Object.(*gatewayv1.Gateway); ok {
			t.certificates(d, gw, missed)
		}
		if route, ok := object.RouteOf(d.Object); ok {
			t.route(d, route, missed)
		}
	}
	c.protocols(all)
}

func (t tree) route(d located, route *object.Route, missed *unread) {
	for i, parent := range gateway.Parents(t, route) {
		isUnread := parent.Gateway == nil && missed.mayDeclare("Gateway", string(parent.Ref.Name))
		isRefused := ptr.Deref(parent.Ref.Kind, "Gateway") != "Gateway"
		if parent.Reason != gatewayv1.RouteReasonAccepted && !isUnread && !isRefused {
			t.add(d.fieldProblem(fmt.Sprintf("spec.parentRefs[%d]", i), "%s", object.OneLine(parent.Message)))
		}
	}
	for _, ref := range gateway.References(route) {
		b := &ref.Backend
		if gateway.Permitted(t, route.Object, "Service", b.Namespace, b.Service) {
			t.backend(d, ref.Field, b, missed)
		} else {
			t.forbidden(d, ref.Field, "Service", ingress.Secret{Namespace: b.Namespace, Name: b.Service}, missed)
		}
	}
}

// forbidden reports a reference to another namespace that no ReferenceGrant permits.
func (t tree) forbidden(d located, field, kind string, to ingress.Secret, missed *unread) {
	if missed.mayDeclareAny("ReferenceGrant") {
		return
	}
	const text = "%s %s is in another namespace: add a ReferenceGrant there that lets %ss of namespace %s refer to it"
	id := identity{kind: kind, namespace: to.Namespace, name: to.Name}
	t.add(d.fieldProblem(field+".namespace", text, kind, id.shown(), d.Kind.Kind, object.Shorten(d.id.namespace)))
}

func (t tree) certificates(d located, gw *gatewayv1.Gateway, missed *unread) {
	for i := range gw.Spec.Listeners {
		for j, secret := range gateway.CertificateRefs(gw, &gw.Spec.Listeners[i]) {
			if !gateway.Permitted(t, gw, "Secret", secret.Namespace, secret.Name) {
				t.forbidden(d, certificateField(i, j), "Secret", secret, missed)
			}
		}
	}
}

func certificateField(listener, certificate int) string {
	return fmt.Sprintf("spec.listeners[%d].tls.certificateRefs[%d]", listener, certificate)
}

// protocols reports listeners whose port is already used with another protocol, such as HTTP versus HTTPS.
func (c *cross) protocols(all []located) {
	type use struct {
		protocol gatewayv1.ProtocolType
		by       located
	}
	uses := map[int32]use{}
	classes := (&cross{}).ingressClasses(all)
	for _, d := range all { // Ingresses first, since their ports cannot be changed
		ing, ok := d.Object.(*networkingv1.Ingress)
		if !ok {
			continue
		}
		if class, _ := object.IngressClass(ing); object.IngressController(class, classes) == object.IngressRouter {
			uses[rules.HTTPPort] = use{gatewayv1.HTTPProtocolType, d}
			if len(ing.Spec.TLS) > 0 {
				uses[rules.HTTPSPort] = use{gatewayv1.HTTPSProtocolType, d}
			}
		}
	}
	for _, d := range all {
		gw, ok := d.Object.(*gatewayv1.Gateway)
		if !ok {
			continue
		}
		for i, l := range gw.Spec.Listeners {
			first, taken := uses[l.Port]
			if !taken {
				uses[l.Port] = use{l.Protocol, d}
			} else if first.protocol != l.Protocol && first.by.id != d.id { // within one Gateway, validation reports it
				const text = "port %d of the nodes has the protocol %s already, for %s at %s: take another port"
				c.add(d.fieldProblem(fmt.Sprintf("spec.listeners[%d].port", i), text,
					l.Port, first.protocol, first.by.title(), first.by.place()))
			}
		}
	}
}

// gatewayNotes returns notes on objects that will not behave as their manifests suggest: Gateways whose class belongs
// to another controller, Gateways with certificates that clients will reject, and routes that get no requests or
// compete for them.
func (c *cross) gatewayNotes(all []located) (notes []object.Problem) {
	t := c.tree(all)
	hasCA := hasAuthority(all)
	undeclared := map[gatewayv1.ObjectName]int{}
	var first []located
	for _, d := range all {
		switch o := d.Object.(type) {
		case *gatewayv1.GatewayClass:
			if o.Spec.ControllerName != object.IngressRouter {
				const text = "Mainstay's own routers serve the Gateways of this class, since %s cannot run here"
				other := object.Shorten(string(o.Spec.ControllerName))
				notes = append(notes, d.fieldProblem("spec.controllerName", text, other))
			}
		case *gatewayv1.Gateway:
			class := o.Spec.GatewayClassName
			_, known := c.byIdentity[identity{kind: "GatewayClass", name: string(class)}]
			if !known && class != object.DefaultIngressClass {
				if undeclared[class]++; undeclared[class] == 1 {
					first = append(first, d)
				}
			}
			notes = append(notes, t.certificateNotes(d, o, hasCA)...)
		}
	}
	for _, d := range first {
		class := d.Object.(*gatewayv1.Gateway).Spec.GatewayClassName
		text := "no GatewayClass " + object.Shorten(string(class)) +
			" is declared, so Mainstay's own routers serve this Gateway"
		if more := undeclared[class] - 1; more > 0 {
			text += fmt.Sprintf(" (and %d more)", more)
		}
		notes = append(notes, d.fieldProblem("spec.gatewayClassName", "%s", text))
	}
	return append(notes, t.routeNotes(all)...)
}

// certificateNotes returns notes on a Gateway's certificates that are missing or do not fit its listeners. hasCA says
// whether the cluster has a CA configured to issue certificates.
func (t tree) certificateNotes(d located, gw *gatewayv1.Gateway, hasCA bool) (notes []object.Problem) {
	for i := range gw.Spec.Listeners {
		l := &gw.Spec.Listeners[i]
		for j, name := range gateway.CertificateRefs(gw, l) {
			reason, why := gateway.CertificateProblem(t, gw, name)
			if reason == gatewayv1.ListenerReasonRefNotPermitted {
				continue // it is a problem, not a note
			}
			hostname := ptr.Deref(l.Hostname, "")
			id := identity{namespace: name.Namespace, name: name.Name}
			if t.Secret(name.Namespace, name.Name) == nil {
				if text := whyNotIssued([]string{string(hostname)}, hasCA); text != "" {
					text = "Secret %s is not declared, " + text
					notes = append(notes, d.fieldProblem(certificateField(i, j)+".name", text, id.shown()))
				}
				continue
			}
			if why == "" && hostname != "" {
				certificate, _ := ingress.ReadCertificate(t.Secret(name.Namespace, name.Name).Data) // validated above
				if err := ingress.CheckCertificate(certificate, string(hostname), time.Time{}); err != nil {
					why = "cannot be used: " + err.Error()
				}
			}
			if why != "" {
				const text = "browsers will warn of the certificate: Secret %s %s"
				notes = append(notes, d.fieldProblem(certificateField(i, j)+".name", text, id.shown(), why))
			}
		}
	}
	return notes
}

// routeNotes returns notes on routes that have no parent Gateway, or that match the same requests as another route.
func (t tree) routeNotes(all []located) (notes []object.Problem) {
	var owners map[requests]owner
	for _, d := range all {
		route, ok := object.RouteOf(d.Object)
		if !ok {
			continue
		}
		if owners == nil {
			owners = ingressOwners(all)
		}
		if len(route.Parents) == 0 {
			notes = append(notes, d.fieldProblem("spec", "gets no requests: name a Gateway in spec.parentRefs"))
		}
		var rival *owner
		for _, key := range gateway.Keys(route, t.Gateway) {
			for _, rule := range gateway.Rules(t, route) {
				at := requests{key, fmt.Sprint(rule.Match)}
				own := owner{d, rules.Route{Rule: rule}}
				switch first, taken := owners[at]; {
				case !taken:
					owners[at] = own
				case rival == nil && first.id != d.id && first.route.Rivals(&own.route):
					rival = &first
					winner := "older one"
					if first.id.kind == "Ingress" {
						winner = "Ingress"
					}
					const text = "%s at %s wants the same requests for %s of %s: the %s gets them"
					notes = append(notes, d.fieldProblem("spec.rules", text, first.title(), first.place(),
						object.Shorten(rule.Match.Path.Value), object.Shorten(key), winner))
				}
			}
		}
	}
	return notes
}

// requests identifies a set of requests by the key of an ingress.Host and a match rule.
type requests struct{ key, match string }

// ingressOwners maps each set of requests that an Ingress serves to that Ingress.
func ingressOwners(all []located) map[requests]owner {
	owners := map[requests]owner{}
	classes := (&cross{}).ingressClasses(all)
	for _, d := range all {
		ing, ok := d.Object.(*networkingv1.Ingress)
		if !ok {
			continue
		}
		if class, _ := object.IngressClass(ing); object.IngressController(class, classes) != object.IngressRouter {
			continue
		}
		var parts []ingress.Host
		for _, host := range rules.Hosts(ing) {
			parts = append(parts, rules.Parts(host, ing)...)
		}
		for _, part := range parts {
			for _, rule := range part.Rules {
				owners[requests{part.Key(), fmt.Sprint(rule.Match)}] = owner{d, rules.Route{Rule: rule}}
			}
		}
	}
	return owners
}
