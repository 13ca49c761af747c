package check

import (
	"fmt"
	"slices"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/gateway"
	"github.com/mainstay-cluster/mainstay/internal/ingress/rules"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// gatewayNotes returns notes on objects that will not behave as their manifests suggest: Gateways whose class belongs
// to another controller, Gateways with certificates that clients will reject, and routes that get no requests or
// compete for them.
func gatewayNotes(c *manifest.Compilation) (notes []object.Problem) {
	t := newGatewayResolver(c)
	hasCA := c.Settings.Certificates != nil
	var undeclared manifest.NoteGroups
	for _, d := range c.All {
		switch o := d.Object.(type) {
		case *gatewayv1.GatewayClass:
			if o.Spec.ControllerName != traffic.IngressRouter {
				const text = "Mainstay's own routers serve the Gateways of this class, since %s cannot run here"
				other := display.Shorten(string(o.Spec.ControllerName))
				notes = append(notes, d.FieldProblem(object.CodeSubstituted, "spec.controllerName", text, other))
			}
			if o.Spec.ParametersRef != nil {
				const text = "is not read: the Gateways of this class are served only with the annotation " +
					"%s: \"true\"; the routers' settings are in spec.router of the Cluster"
				notes = append(notes,
					d.FieldProblem(object.CodeNoEffect, "spec.parametersRef", text, gateway.PublicAnnotation))
			}
		case *gatewayv1.Gateway:
			if !gateway.IsServed(o) {
				continue // it has a note already
			}
			class := string(o.Spec.GatewayClassName)
			isDeclared := c.IsDeclared(decode.Identity{Kind: "GatewayClass", Name: class})
			if !isDeclared && class != traffic.DefaultIngressClass {
				undeclared.AddField(object.CodeSubstituted, d, "spec.gatewayClassName", "no GatewayClass "+
					display.Shorten(class)+" is declared, so Mainstay's own routers serve this Gateway")
			}
			notes = append(notes, t.certificateNotes(d, o, hasCA)...)
		}
	}
	return slices.Concat(notes, undeclared.Notes(), t.routeNotes())
}

// certificateNotes returns notes on a Gateway's certificates that are missing or do not match its listeners. hasCA
// indicates whether the cluster has a CA configured to issue certificates.
func (t gatewayResolver) certificateNotes(
	d decode.Located, gw *gatewayv1.Gateway, hasCA bool,
) (notes []object.Problem) {
	for i := range gw.Spec.Listeners {
		l := &gw.Spec.Listeners[i]
		for j, name := range gateway.CertificateRefs(gw, l) {
			reason, problem := gateway.CertificateProblem(t, gw, name)
			if reason == gatewayv1.ListenerReasonRefNotPermitted {
				continue // checkCertificates reports this as a problem
			}
			hostname := ptr.Deref(l.Hostname, "")
			id := manifest.SecretID(name.Namespace, name.Name)
			if t.IsCreated(id) {
				continue
			}
			secret, declared := t.ByID[id]
			if !declared {
				if text := WhyNotIssued(id, []string{string(hostname)}, hasCA); text != "" {
					text = "Secret %s is not declared, " + text
					notes = append(notes, d.FieldProblem(object.CodeInvalidCertificate, certificateField(i, j)+".name",
						text, id.String()))
				}
				continue
			}
			if hasHiddenCertificate(secret) {
				continue
			}
			if problem == "" && hostname != "" {
				certificate, _ := ingress.ReadCertificate(t.Secret(name.Namespace, name.Name).Data) // validated above
				if err := ingress.CheckCertificate(certificate, string(hostname), time.Time{}); err != nil {
					problem = "cannot be used: " + err.Error()
				}
			}
			if problem != "" {
				const text = "browsers will warn about the certificate: Secret %s %s"
				notes = append(notes, d.FieldProblem(object.CodeInvalidCertificate, certificateField(i, j)+".name",
					text, id.String(), certificateDetail(secret, problem)))
			}
		}
	}
	return notes
}

// routeNotes returns notes on routes that have no parent Gateway, or that match the same requests as another route.
func (t gatewayResolver) routeNotes() (notes []object.Problem) {
	var owners map[requestMatch]routeOwner
	for _, d := range t.All {
		route, ok := traffic.RouteOf(d.Object)
		if !ok {
			continue
		}
		if owners == nil {
			owners = ingressOwners(t.Compilation)
		}
		if len(route.Parents) == 0 {
			notes = append(notes, d.FieldProblem(object.CodeNoEffect, "spec",
				"gets no requests: name a Gateway in spec.parentRefs"))
		}
		notes = append(notes, patternNotes(d, route)...)
		var conflict *routeOwner
		for _, key := range gateway.Keys(route, t.Gateway) {
			for _, rule := range gateway.Rules(t, route) {
				match := requestMatch{key, fmt.Sprint(rule.Match)}
				owner := routeOwner{d, rules.Route{Rule: rule}}
				switch first, taken := owners[match]; {
				case !taken:
					owners[match] = owner
				case conflict == nil && first.ID != d.ID && first.route.ConflictsWith(&owner.route):
					conflict = &first
					winner := "older one"
					if first.ID.Kind == "Ingress" {
						winner = "Ingress"
					}
					const text = "%s at %s matches the same requests for %s on %s: the %s takes precedence"
					notes = append(notes, d.FieldProblem(object.CodeConflict, "spec.rules", text,
						first.Name(), first.Location(),
						display.Shorten(rule.Match.Path.Value), display.Shorten(key), winner))
				}
			}
		}
	}
	return notes
}

// patternNotes returns notes on the paths of a route that look like patterns but are compared literally.
func patternNotes(d decode.Located, route *traffic.Route) (notes []object.Problem) {
	for i := range route.Rules {
		for j, m := range route.Rules[i].Matches {
			if route.GRPC || m.Path == nil || ptr.Deref(m.Path.Type, "") == gatewayv1.PathMatchRegularExpression {
				continue
			}
			if suggestion, isPattern := rules.LiteralPrefix(ptr.Deref(m.Path.Value, "")); isPattern {
				const text = "looks like a pattern, but is compared literally: " +
					"write %s with the type PathPrefix, or use the type RegularExpression"
				field := fmt.Sprintf("spec.rules[%d].matches[%d].path.value", i, j)
				notes = append(notes, d.FieldProblem(object.CodeSuspiciousValue, field, text,
					display.Shorten(suggestion)))
			}
		}
	}
	return notes
}

// requestMatch identifies a set of requests by the key of an ingress.Host and a match rule.
type requestMatch struct{ key, match string }

// ingressOwners maps each set of requests that an Ingress serves to that Ingress.
func ingressOwners(c *manifest.Compilation) map[requestMatch]routeOwner {
	owners := map[requestMatch]routeOwner{}
	classes := c.IngressClasses()
	for d, ing := range manifest.OfType[*networkingv1.Ingress](c.All) {
		if class, _ := traffic.IngressClass(ing); traffic.IngressController(class, classes) != traffic.IngressRouter {
			continue
		}
		var parts []ingress.Host
		for _, host := range rules.Hosts(ing) {
			parts = append(parts, rules.Parts(host, ing)...)
		}
		for _, part := range parts {
			for _, rule := range part.Rules {
				owners[requestMatch{part.Key(), fmt.Sprint(rule.Match)}] = routeOwner{d, rules.Route{Rule: rule}}
			}
		}
	}
	return owners
}
