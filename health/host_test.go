package health

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/gateway"
)

func TestP15RouterWithoutMiddlewaresDegradesGuardedHost(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		upgrade := func(n *corev1.Node) { n.Status.DeclaredFeatures = []string{ingress.FeatureMiddlewares} }
		change(s, "n1", upgrade)
		change(s, "site", func(site *networkingv1.Ingress) {
			site.Annotations = map[string]string{"nginx.ingress.kubernetes.io/auth-url": "https://sso.example.com/"}
		})
		s.expect(Degraded, "shop.example.com responds with 503 on a node whose agent is too old for middlewares → "+
			"upgrade Mainstay on node n2")
		change(s, "n2", upgrade)
		s.expect(Healthy)
	})
}

func TestP15RouteOfInternalGatewayIsNotHealthy(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		gw := &gatewayv1.Gateway{ObjectMeta: inShop("internal")}
		gw.Spec.Listeners = []gatewayv1.Listener{{Name: "http", Protocol: gatewayv1.HTTPProtocolType, Port: 80}}
		admin := &gatewayv1.HTTPRoute{ObjectMeta: inShop("admin")}
		admin.Spec.ParentRefs = []gatewayv1.ParentReference{{Name: "internal"}}
		admin.Spec.Hostnames = []gatewayv1.Hostname{"admin.example.com"}
		s.create(gw, admin)
		s.expect(Healthy)
		change(s, "internal", func(gw *gatewayv1.Gateway) {
			gw.Annotations = map[string]string{gateway.PublicAnnotation: "false"}
		})
		s.expect(Degraded, "admin.example.com is not served, because Gateway shop/internal is not public")
	})
}
