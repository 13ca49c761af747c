package hosts

import (
	"strings"
	"testing"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/ingress"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestUsersReadWhatKeepsAnAuthorityFromSigning(t *testing.T) {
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
	account.Status.Message = "the authority is away"
	for name, tc := range map[string]struct {
		host    string
		objects []object.Object
		want    string
	}{
		"it leads elsewhere":  {shop, []object.Object{c, needed("it leads elsewhere")}, "it leads elsewhere"},
		"the authority":       {shop, []object.Object{c, needed(""), account}, "the authority is away"},
		"nothing yet":         {shop, []object.Object{c, needed("")}, "an authority will be asked for it"},
		"a wildcard":          {"*.example.com", []object.Object{c}, "authorities sign for wildcards only by DNS"},
		"no authority is set": {shop, []object.Object{cluster()}, "the Secret does not exist"},
	} {
		ing := ingressTo(tc.host, "/", "web")
		ing.Spec.TLS = []networkingv1.IngressTLS{{SecretName: "tls"}}
		names := Names(statetest.New(t, append(tc.objects, ing)...).View(), time.Now())
		if len(names) != 1 || names[0].Certificate == nil || !strings.HasPrefix(names[0].Certificate.Problem, tc.want) {
			t.Errorf("%s: %+v, want %q", name, names[0].Certificate, tc.want)
		}
	}
}

func TestACertificateThatIsNotRenewedIsReportedBeforeItExpires(t *testing.T) {
	now := time.Now()
	c := &object.Certificate{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "tls"}}
	c.Spec.Hosts = []string{"shop.example.com"}
	c.Status.Message = "it leads elsewhere"
	c.Status.From = new(metav1.NewTime(now))
	c.Status.Until = new(metav1.NewTime(now.AddDate(0, 0, 90)))
	settings := cluster()
	settings.Spec.Certificates = &object.CertificatesSpec{}
	view := statetest.New(t, settings, c).View()
	secret := ingress.Secret{Namespace: "shop", Name: "tls"}
	if got := whyUnrenewed(view, secret, now.AddDate(0, 0, 61)); got != "" {
		t.Errorf("with a month left, users read %q", got)
	}
	got := whyUnrenewed(view, secret, now.AddDate(0, 0, 80))
	if !strings.HasSuffix(got, "is not renewed: it leads elsewhere") {
		t.Errorf("with ten days left, users read %q", got)
	}
}
