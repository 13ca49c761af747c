package issuer

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func issuerTriggers() []engine.Trigger {
	return []engine.Trigger{
		engine.Each(engine.Self[*certapi.Issuer]),
		engine.Each(engine.Self[*certapi.ClusterIssuer]),
		engine.OnChange(func(r state.Reader, secret *corev1.Secret, add func(state.Key)) {
			addIssuers(r, state.KeyOf(secret), add)
		}),
	}
}

// declaredTriggers follow a chain of CAs link by link: whatever makes a Certificate unusable changes its status, which
// triggers the Certificates that depend on its Secret.
func declaredTriggers() []engine.Trigger {
	return []engine.Trigger{
		engine.EachMany(func(r state.Reader, c *certapi.ManagedCertificate, add func(state.Key)) {
			add(state.KeyOf(c))
			addDependents(r, secretKey(c), add)
		}),
		engine.OnChange(func(r state.Reader, i *certapi.Issuer, add func(state.Key)) {
			addIssued(r, state.KeyOf(i), add)
		}),
		engine.OnChange(func(r state.Reader, i *certapi.ClusterIssuer, add func(state.Key)) {
			addIssued(r, state.KeyOf(i), add)
		}),
		engine.OnChange(func(r state.Reader, secret *corev1.Secret, add func(state.Key)) {
			addDependents(r, state.KeyOf(secret), add)
		}),
		engine.OnChange(func(r state.Reader, s *object.Source, add func(state.Key)) {
			if s.Spec.Kind == "Secret" {
				addDependents(r, state.Key{Namespace: s.Namespace, Name: s.Spec.Name}, add)
			}
		}),
		engine.EachManyIgnoreStatus(func(r state.Reader, e *esapi.ExternalSecret, add func(state.Key)) {
			addDependents(r, state.Key{Namespace: e.Namespace, Name: e.TargetName()}, add)
		}),
	}
}

func impliedTriggers() []engine.Trigger {
	addAll := engine.All[*object.Certificate]
	return []engine.Trigger{
		engine.EachIgnoreStatus(engine.Self[*object.Certificate]),
		engine.Any[*object.CertificateAccount](addAll),
		engine.EachManyIgnoreStatus(func(r state.Reader, _ *object.Cluster, add func(state.Key)) { addAll(r, add) }),
	}
}

// addIssuers adds the issuers that read a Secret.
func addIssuers(r state.Reader, secret state.Key, add func(state.Key)) {
	addIfReader := func(i *certapi.Issuer) {
		if i.SecretNamespace() == secret.Namespace && slices.Contains(secretNames(i), secret.Name) {
			add(state.KeyOf(i))
		}
	}
	for i := range state.List[*certapi.Issuer](r, secret.Namespace) {
		addIfReader(i)
	}
	for i := range state.List[*certapi.ClusterIssuer](r, "") {
		addIfReader(certapi.AsIssuer(i))
	}
}

// addIssued adds the Certificates of an issuer.
func addIssued(r state.Reader, issuer state.Key, add func(state.Key)) {
	for c := range state.List[*certapi.ManagedCertificate](r, issuer.Namespace) {
		if issuerKey(c) == issuer {
			add(state.KeyOf(c))
		}
	}
}

// addDependents adds the Certificates that write a Secret, and those whose issuer reads it.
func addDependents(r state.Reader, secret state.Key, add func(state.Key)) {
	engine.AddKeys(state.ListBy(r, tables.CertificatesBySecret, secret.String()), add)
	addIssuers(r, secret, func(issuer state.Key) { addIssued(r, issuer, add) })
}
