// Package certificate decides which certificates to request from a CA: one for each Secret that a Host refers to and
// Git does not declare. Package server/certificates gets them issued; this package then stores them in Secrets. Start
// at reconcile.
package certificate

import (
	"bytes"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/hosts"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// keepUnused is how long an unused certificate is kept. A commit may be reverted, and CAs issue the same
	// certificate only a few times a week.
	keepUnused = 30 * 24 * time.Hour
	// burst is the maximum number of objects that one transaction changes.
	burst = 500
)

// all is the only key, because a certificate's host names can depend on any Ingress, Gateway or route.
var all = state.Key{Name: "certificates"}

// Controller returns the controller of Certificates.
func Controller() engine.Controller {
	return engine.Controller{
		Name: "certificate",
		Triggers: []engine.Trigger{
			engine.EachButStatus(engine.To[*networkingv1.Ingress](all)),
			engine.Each(engine.To[*networkingv1.IngressClass](all)),
			engine.EachButStatus(engine.To[*gatewayv1.GatewayClass](all)),
			engine.EachButStatus(engine.To[*gatewayv1.Gateway](all)),
			engine.EachButStatus(engine.To[*gatewayv1.HTTPRoute](all)),
			engine.EachButStatus(engine.To[*gatewayv1.GRPCRoute](all)),
			engine.Each(engine.To[*gatewayv1.ReferenceGrant](all)),
			engine.EachButStatus(engine.To[*object.Cluster](all)),
			engine.EachButStatus(engine.To[*corev1.Namespace](all)),
			engine.Each(engine.To[*corev1.Secret](all)),
			engine.Each(engine.To[*object.Certificate](all)),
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
		needed = needs(tx)
	}
	var known []*object.Certificate
	for c := range state.List[*object.Certificate](tx, "") {
		known = append(known, c)
	}
	var again time.Duration
	for _, c := range known {
		if tx.Writes() >= burst {
			return engine.Soon, nil
		}
		left := syncCertificate(tx, c, needed[state.KeyOf(c)], settings, now)
		if left > 0 && (again == 0 || left < again) {
			again = left
		}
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

// needs maps each Secret that Hosts refer to and Git does not declare to the sorted names of those Hosts. It skips
// wildcards, which CAs validate only through DNS challenges.
func needs(r state.Reader) map[state.Key][]string {
	needed := map[state.Key][]string{}
	for _, host := range hosts.Named(r) {
		if host.TLS == nil || strings.Contains(host.Name, "*") {
			continue
		}
		for _, secret := range host.TLS.Certificates {
			at := state.Key{Namespace: secret.Namespace, Name: secret.Name}
			if exists(r, at.Namespace) && !declared(r, at) {
				needed[at] = append(needed[at], host.Name)
			}
		}
	}
	for at, names := range needed {
		slices.Sort(names)
		needed[at] = slices.Compact(names)
	}
	return needed
}

func exists(r state.Reader, namespace string) bool {
	_, ok := state.Get[*corev1.Namespace](r, state.Key{Name: namespace})
	return ok || object.IsOwnNamespace(namespace)
}

func declared(r state.Reader, secret state.Key) bool {
	return podcontrol.Declared(r, &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: secret.Namespace, Name: secret.Name},
	})
}

// syncCertificate updates a Certificate and its Secret for the given host names. Without names the Certificate is
// unused, and the result is the time left until both are deleted.
func syncCertificate(
	tx *state.Txn, c *object.Certificate, names []string, settings *object.CertificatesSpec, now time.Time,
) (left time.Duration) {
	next := c.DeepCopy()
	next.Spec.Hosts = names
	switch {
	case len(names) > 0:
		next.Spec.Unused = nil
		next.Spec.Authority = settings.Authority
	case c.Spec.Unused == nil:
		next.Spec.Unused = new(metav1.NewTime(now.Truncate(time.Second)))
		left = keepUnused
	default:
		left = c.Spec.Unused.Add(keepUnused).Sub(now)
	}
	if len(names) == 0 && left <= 0 {
		tx.Delete(c)
		if secret, ok := state.Get[*corev1.Secret](tx, state.KeyOf(c)); ok && !podcontrol.Declared(tx, secret) {
			tx.Delete(secret)
		}
		return 0
	}
	tx.Update(next)
	keepSecret(tx, c)
	return left
}

// keepSecret creates or updates the Secret of an issued Certificate, unless Git declares a Secret of that name.
func keepSecret(tx *state.Txn, c *object.Certificate) {
	if len(c.Status.Chain) == 0 || !exists(tx, c.Namespace) || declared(tx, state.KeyOf(c)) {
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
	has, ok := state.Get[*corev1.Secret](tx, state.KeyOf(c))
	switch {
	case !ok:
		tx.Create(want)
	case has.Type != want.Type || !sameData(has.Data, want.Data):
		has = has.DeepCopy()
		has.Type = want.Type
		has.Data = want.Data
		tx.Update(has)
	}
}

func sameData(a, b map[string][]byte) bool {
	same := len(a) == len(b)
	for key := range a {
		same = same && bytes.Equal(a[key], b[key])
	}
	return same
}
