package health

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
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
