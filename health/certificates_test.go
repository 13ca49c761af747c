package health

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
)

func TestP15CertificateThatCannotBeIssuedIsDegraded(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		meta := metav1.ObjectMeta{Namespace: "shop", Name: "db"}
		s.create(&certapi.Issuer{ObjectMeta: meta, Spec: certapi.IssuerSpec{SelfSigned: &certapi.SelfSignedIssuer{}}})
		c := &certapi.ManagedCertificate{ObjectMeta: meta}
		c.Spec.SecretName, c.Spec.IssuerRef.Name = "db", "db"
		c.Status.Conditions = []metav1.Condition{{Type: certapi.ConditionIssuing, Status: "False", Message: "no luck"}}
		s.create(c)
		s.expect(Degraded, "Certificate shop/db cannot be issued: no luck")
	})
}
