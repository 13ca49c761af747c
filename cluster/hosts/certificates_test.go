package hosts

import (
	"strings"
	"testing"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestCertificateIssuanceProblemIsReported(t *testing.T) {
	const directory = "https://authority.invalid/directory"
	const shop = "shop.example.com"
	c := cluster()
	c.Spec.Certificates = &object.CertificatesSpec{Authority: directory}
	needed := func(message string) *object.Certificate {
		certificate := &object.Certificate{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "tls"}}
		certificate.Spec.Hosts = []string{shop}
		certificate.Status.Message = message
		return certificate
	}
	account := &object.CertificateAccount{ObjectMeta: metav1.ObjectMeta{Name: object.AccountName(directory)}}
	account.Status.Message = "the CA is unreachable"
	for name, tc := range map[string]struct {
		host    string
		objects []object.Object
		want    string
	}{
		"challenge problem": {shop, []object.Object{c, needed("DNS points elsewhere")}, "DNS points elsewhere"},
		"account problem":   {shop, []object.Object{c, needed(""), account}, "the CA is unreachable"},
		"pending":           {shop, []object.Object{c, needed("")}, "it will be requested from the CA"},
		"a wildcard":        {"*.example.com", []object.Object{c}, "wildcard certificates require a DNS-01"},
		"no CA configured":  {shop, []object.Object{cluster()}, "the Secret does not exist"},
	} {
		ing := ingressTo(tc.host, "/", "web")
		ing.Spec.TLS = []networkingv1.IngressTLS{{SecretName: "tls"}}
		names := DNSNames(statetest.New(t, append(tc.objects, ing)...).View(), time.Now())
		if len(names) != 1 || names[0].Certificate == nil || !strings.HasPrefix(names[0].Certificate.Problem, tc.want) {
			t.Errorf("%s: %+v, want %q", name, names[0].Certificate, tc.want)
		}
	}
}

func TestCertificateRenewalProblemIsReportedBeforeExpiry(t *testing.T) {
	now := time.Now()
	c := &object.Certificate{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "tls"}}
	c.Spec.Hosts = []string{"shop.example.com"}
	c.Status.Message = "DNS points elsewhere"
	c.Status.NotBefore = new(metav1.NewTime(now))
	c.Status.NotAfter = new(metav1.NewTime(now.AddDate(0, 0, 90)))
	settings := cluster()
	settings.Spec.Certificates = &object.CertificatesSpec{}
	view := statetest.New(t, settings, c).View()
	secret := ingress.Secret{Namespace: "shop", Name: "tls"}
	if got := renewalProblem(view, secret, now.AddDate(0, 0, 61)); got != "" {
		t.Errorf("with a month left, problem = %q", got)
	}
	got := renewalProblem(view, secret, now.AddDate(0, 0, 80))
	if !strings.HasSuffix(got, "has not been renewed: DNS points elsewhere") {
		t.Errorf("with ten days left, problem = %q", got)
	}
}
