// Package certificate decides which certificates to request from a CA: one for each Secret that a Host refers to and
// Git does not declare. Package issuer gets the certificates issued, and this package then stores them in the
// Secrets. Start at reconcile.
package certificate

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/internal/object/retention"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// unusedRetention is how long an unused certificate is kept. A commit may be reverted, and CAs issue the same
	// certificate only a few times a week.
	unusedRetention = 30 * 24 * time.Hour
	// burst is the maximum number of objects that one transaction changes.
	burst = 500
)

// singletonKey is the only key, because a certificate's host names can depend on any Ingress, Gateway or route.
var singletonKey = state.Key{Name: "certificates"}

// Controller returns the controller of Certificates.
func Controller() engine.Controller {
	return engine.Controller{
		Name: "certificate",
		Triggers: []engine.Trigger{
			engine.EachIgnoreStatus(engine.FixedKey[*networkingv1.Ingress](singletonKey)),
			engine.Each(engine.FixedKey[*networkingv1.IngressClass](singletonKey)),
			engine.Each(engine.FixedKey[*traefikapi.IngressRoute](singletonKey)),
			engine.Each(engine.FixedKey[*traefikapi.TLSStore](singletonKey)),
			engine.EachIgnoreStatus(engine.FixedKey[*gatewayv1.GatewayClass](singletonKey)),
			engine.EachIgnoreStatus(engine.FixedKey[*gatewayv1.Gateway](singletonKey)),
			engine.EachIgnoreStatus(engine.FixedKey[*gatewayv1.HTTPRoute](singletonKey)),
			engine.EachIgnoreStatus(engine.FixedKey[*gatewayv1.GRPCRoute](singletonKey)),
			engine.Each(engine.FixedKey[*gatewayv1.ReferenceGrant](singletonKey)),
			engine.EachIgnoreStatus(engine.FixedKey[*object.Cluster](singletonKey)),
			engine.EachIgnoreStatus(engine.FixedKey[*corev1.Namespace](singletonKey)),
			engine.Each(engine.FixedKey[*object.Server](singletonKey)), // for the web UI's host
			engine.Each(engine.FixedKey[*corev1.Secret](singletonKey)),
			engine.EachIgnoreStatus(engine.FixedKey[*esapi.ExternalSecret](singletonKey)),
			engine.EachIgnoreStatus(engine.FixedKey[*certapi.ManagedCertificate](singletonKey)),
			engine.EachIgnoreStatus(engine.FixedKey[*certapi.Issuer](singletonKey)),
			engine.EachIgnoreStatus(engine.FixedKey[*certapi.ClusterIssuer](singletonKey)),
			engine.Each(engine.FixedKey[*object.Certificate](singletonKey)),
		},
		Reconcile: reconcile,
	}
}

func reconcile(tx *state.Txn, _ state.Key, now time.Time) (time.Duration, error) {
	var settings *object.CertificatesSpec
	if cluster := tables.Cluster(tx); cluster != nil {
		settings = cluster.Spec.Certificates
	}
	if settings == nil && state.Len[*object.Certificate](tx) == 0 {
		return 0, nil
	}
	needed := map[state.Key][]string{}
	if settings != nil {
		needed = neededCertificates(tx)
	}
	var again time.Duration
	for _, c := range slices.Collect(state.List[*object.Certificate](tx, "")) {
		if tx.Writes() >= burst {
			return engine.Soon, nil
		}
		remaining := syncCertificate(tx, c, needed[state.KeyOf(c)], settings, now)
		again = engine.Sooner(again, remaining)
		delete(needed, state.KeyOf(c))
	}
	for key, names := range needed {
		if tx.Writes() >= burst {
			return engine.Soon, nil
		}
		tx.Create(&object.Certificate{
			ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: key.Name},
			Spec:       object.CertificateSpec{Hosts: names, Authority: settings.Authority},
		})
	}
	return again, nil
}

// neededCertificates returns the sorted host names for each TLS Secret that Hosts refer to. It skips Secrets that Git
// declares. It also skips wildcard names, because CAs validate those only through DNS challenges.
func neededCertificates(r state.Reader) map[state.Key][]string {
	needed := map[state.Key][]string{}
	for _, host := range hosts.WithTLSNames(r) {
		if host.TLS == nil || strings.Contains(host.Name, "*") {
			continue
		}
		for _, secret := range host.TLS.Certificates {
			key := state.Key{Namespace: secret.Namespace, Name: secret.Name}
			if tables.HasNamespace(r, key.Namespace) && !secretDeclared(r, key) {
				needed[key] = append(needed[key], host.Name)
			}
		}
	}
	for key, names := range needed {
		slices.Sort(names)
		needed[key] = slices.Compact(names)
	}
	return needed
}

// secretDeclared reports whether Git declares a Secret, or an ExternalSecret or a Certificate that creates it.
func secretDeclared(r state.Reader, secret state.Key) bool {
	return tables.IsSecretProvided(r, secret) || tables.CertificateOf(r, secret) != nil
}

// syncCertificate updates a Certificate and its Secret for the given host names. If names is empty, the Certificate is
// unused, and the result is the time remaining until the Certificate and its Secret are deleted.
func syncCertificate(
	tx *state.Txn, c *object.Certificate, names []string, settings *object.CertificatesSpec, now time.Time,
) (remaining time.Duration) {
	next := c.DeepCopy()
	next.Spec.Hosts = names
	switch {
	case len(names) > 0:
		next.Spec.UnusedSince = nil
		next.Spec.Authority = settings.Authority
	case tables.CertificateOf(tx, state.KeyOf(c)) != nil: // c holds its challenges, and will expire its Secret
		next.Spec.UnusedSince = nil
	case c.Spec.UnusedSince == nil:
		next.Spec.UnusedSince = new(metav1.NewTime(now.Truncate(time.Second)))
		remaining = unusedRetention
	default:
		remaining = c.Spec.UnusedSince.Add(unusedRetention).Sub(now)
	}
	if next.Spec.UnusedSince != nil && remaining <= 0 {
		tx.Delete(c)
		if secret, ok := state.Get[*corev1.Secret](tx, state.KeyOf(c)); ok && !secretDeclared(tx, state.KeyOf(c)) {
			tx.Delete(secret)
		}
		return 0
	}
	tx.Update(next)
	syncSecret(tx, c)
	return remaining
}

// syncSecret creates or updates the Secret of an issued Certificate, unless Git declares a Secret of that name.
func syncSecret(tx *state.Txn, c *object.Certificate) {
	if len(c.Status.Chain) == 0 || !tables.HasNamespace(tx, c.Namespace) || secretDeclared(tx, state.KeyOf(c)) {
		return
	}
	want := &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: c.Namespace, Name: c.Name},
		Type:       corev1.SecretTypeTLS,
		Data: map[string][]byte{
			corev1.TLSCertKey:       c.Status.Chain,
			corev1.TLSPrivateKeyKey: c.Status.Key,
		},
	}
	live, ok := state.Get[*corev1.Secret](tx, state.KeyOf(c))
	switch {
	case !ok:
		tx.Create(want)
	case retention.IsRetained(live), esapi.IsFetched(live), certapi.IsIssued(live): // Git no longer provides it.
		want.ResourceVersion = live.ResourceVersion
		tx.Update(want)
	case live.Type != want.Type || !maps.EqualFunc(live.Data, want.Data, bytes.Equal):
		live = live.DeepCopy()
		live.Type = want.Type
		live.Data = want.Data
		tx.Update(live)
	}
}
