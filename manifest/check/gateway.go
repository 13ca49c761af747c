package check

import (
	"fmt"
	"iter"
	"slices"

	corev1 "k8s.io/api/core/v1"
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

// gatewayResolver resolves the references of Gateways and routes against the objects of a repository.
type gatewayResolver struct {
	*manifest.Compilation
	grants map[string][]*gatewayv1.ReferenceGrant // by namespace
}

func newGatewayResolver(c *manifest.Compilation) gatewayResolver {
	t := gatewayResolver{c, map[string][]*gatewayv1.ReferenceGrant{}}
	for _, grant := range manifest.OfType[*gatewayv1.ReferenceGrant](c.All) {
		t.grants[grant.Namespace] = append(t.grants[grant.Namespace], grant)
	}
	return t
}

func (t gatewayResolver) Gateway(namespace, name string) *gatewayv1.Gateway {
	id := decode.Identity{Kind: "Gateway", Namespace: namespace, Name: name}
	return manifest.Find[*gatewayv1.Gateway](&t.Objects, id)
}

func (t gatewayResolver) Namespace(name string) *corev1.Namespace {
	return manifest.Find[*corev1.Namespace](&t.Objects, decode.Identity{Kind: "Namespace", Name: name})
}

func (t gatewayResolver) Service(namespace, name string) *corev1.Service {
	id := decode.Identity{Kind: "Service", Namespace: namespace, Name: name}
	return manifest.Find[*corev1.Service](&t.Objects, id)
}

func (t gatewayResolver) Secret(namespace, name string) *corev1.Secret {
	return manifest.Find[*corev1.Secret](&t.Objects, manifest.SecretID(namespace, name))
}

func (t gatewayResolver) Grants(namespace string) iter.Seq[*gatewayv1.ReferenceGrant] {
	return slices.Values(t.grants[namespace])
}

// checkGateways reports Gateway API objects that routers cannot serve: dangling or forbidden references, and ports that
// are requested both with and without TLS.
func checkGateways(c *manifest.Compilation) {
	t := newGatewayResolver(c)
	for _, d := range c.All {
		if gw, ok := d.Object.(*gatewayv1.Gateway); ok {
			t.checkCertificates(d, gw)
		}
		if route, ok := traffic.RouteOf(d.Object); ok {
			t.checkRoute(d, route)
		}
	}
	checkListenerProtocols(c)
}

func (t gatewayResolver) checkRoute(d decode.Located, route *traffic.Route) {
	for i, parent := range gateway.Parents(t, route) {
		isUnparsed := parent.Gateway == nil && t.Unparsed.MayDeclare("Gateway", string(parent.Ref.Name))
		isUnsupported := ptr.Deref(parent.Ref.Kind, "Gateway") != "Gateway"
		if parent.Reason != gatewayv1.RouteReasonAccepted && !isUnparsed && !isUnsupported {
			t.Reject(d.FieldProblem(object.CodeInvalidReference, fmt.Sprintf("spec.parentRefs[%d]", i), "%s",
				display.OneLine(parent.Message)))
		}
	}
	for _, ref := range gateway.References(route) {
		b := &ref.Backend
		if gateway.Permitted(t, route.Object, "Service", b.Namespace, b.Service) {
			Backend(t.Compilation, d, ref.Field, b)
		} else {
			t.reportMissingGrant(d, ref.Field, "Service", ingress.Secret{Namespace: b.Namespace, Name: b.Service})
		}
	}
}

// reportMissingGrant reports a reference to another namespace that no ReferenceGrant permits.
func (t gatewayResolver) reportMissingGrant(d decode.Located, field, kind string, to ingress.Secret) {
	if t.Unparsed.MayDeclareAny("ReferenceGrant") {
		return
	}
	const text = "%s %s is in another namespace: add a ReferenceGrant there that lets %ss in namespace %s refer to it"
	id := decode.Identity{Kind: kind, Namespace: to.Namespace, Name: to.Name}
	t.Reject(d.FieldProblem(object.CodeInvalidReference, field+".namespace", text,
		kind, id.String(), d.Kind.Kind, display.Shorten(d.ID.Namespace)))
}

func (t gatewayResolver) checkCertificates(d decode.Located, gw *gatewayv1.Gateway) {
	for i := range gw.Spec.Listeners {
		for j, secret := range gateway.CertificateRefs(gw, &gw.Spec.Listeners[i]) {
			if !gateway.Permitted(t, gw, "Secret", secret.Namespace, secret.Name) {
				t.reportMissingGrant(d, certificateField(i, j), "Secret", secret)
			}
		}
	}
}

func certificateField(listener, certificate int) string {
	return fmt.Sprintf("spec.listeners[%d].tls.certificateRefs[%d]", listener, certificate)
}

// checkListenerProtocols reports listeners whose port is already used with another protocol, such as HTTP versus HTTPS.
func checkListenerProtocols(c *manifest.Compilation) {
	type use struct {
		protocol gatewayv1.ProtocolType
		by       decode.Located
	}
	uses := map[int32]use{}
	classes := c.IngressClasses()
	for _, d := range c.All { // Ingresses first, since their ports cannot be changed
		for _, port := range routerPorts(d.Object, classes) {
			uses[port] = use{gatewayv1.HTTPProtocolType, d}
			if port == rules.HTTPSPort {
				uses[port] = use{gatewayv1.HTTPSProtocolType, d}
			}
		}
	}
	for d, gw := range manifest.OfType[*gatewayv1.Gateway](c.All) {
		for i, l := range gw.Spec.Listeners {
			first, taken := uses[l.Port]
			if !taken {
				uses[l.Port] = use{l.Protocol, d}
			} else if first.protocol != l.Protocol && first.by.ID != d.ID { // within one Gateway, validation reports it
				const text = "port %d on the nodes is already used for %s by %s at %s: use another port"
				c.Reject(d.FieldProblem(object.CodeConflict, fmt.Sprintf("spec.listeners[%d].port", i), text,
					l.Port, first.protocol, first.by.Name(), first.by.Location()))
			}
		}
	}
}
