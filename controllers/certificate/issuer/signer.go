package issuer

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/state"
)

// retryFirst and the doubling give five attempts in the first hour, which is Let's Encrypt's limit for one host.
const retryFirst = 2 * time.Minute

var (
	retryBackoff = backoff.Exponential{First: retryFirst, Max: time.Hour}
	// accountBackoff starts low, because the same commit may start the CA.
	accountBackoff = backoff.Exponential{First: 5 * time.Second, Max: time.Hour}
)

// signer is an issuer with its Secrets in one snapshot.
type signer struct {
	*certapi.Issuer
	secrets map[string]*corev1.Secret // by name, if they exist
	version string                    // a digest of the spec and the versions of the Secrets, never of their values
	chain   []*x509.Certificate       // of a CA issuer: tls.crt, followed by ca.crt

	settings *object.CertificatesSpec // nil unless the issuer is implied by them
}

func signerOf(r state.Reader, issuer *certapi.Issuer) *signer {
	s := &signer{Issuer: issuer, secrets: map[string]*corev1.Secret{}}
	versions := map[string]string{}
	for _, name := range secretNames(issuer) {
		if secret, ok := state.Get[*corev1.Secret](r, state.Key{Namespace: s.SecretNamespace(), Name: name}); ok {
			s.secrets[name], versions[name] = secret, secret.ResourceVersion
		}
	}
	s.version = digest(issuer.Spec, versions)
	if issuer.Spec.CA != nil {
		s.chain = parseCertificates(s.caValue(corev1.TLSCertKey))
		if len(s.chain) > 0 {
			s.chain = append(s.chain, parseCertificates(s.caValue(certapi.CAKey))...)
		}
	}
	return s
}

// secretNames returns the Secrets that an issuer reads if they exist.
func secretNames(issuer *certapi.Issuer) (names []string) {
	for _, ref := range issuer.Secrets() {
		names = append(names, ref.Name)
	}
	if acme := issuer.Spec.ACME; acme != nil {
		names = append(names, acme.AccountKey().Name)
	}
	return names
}

func (s *signer) isImplied() bool { return s.settings != nil }

func digest(parts ...any) string {
	text, _ := json.Marshal(parts) // the parts come from stored objects
	sum := sha256.Sum256(text)
	return fmt.Sprintf("%x", sum[:8])
}

// value returns a key of one of the issuer's Secrets, or nil.
func (s *signer) value(ref certapi.KeyRef) []byte {
	if secret := s.secrets[ref.Name]; secret != nil {
		return secret.Data[ref.Key]
	}
	return nil
}

func (s *signer) caValue(key string) []byte {
	return s.value(certapi.KeyRef{Name: s.Spec.CA.SecretName, Key: key})
}

// problem returns what is wrong with the issuer's Secrets, or "".
func (s *signer) problem(now time.Time) string {
	for _, ref := range s.Secrets() {
		if len(s.value(ref.KeyRef)) == 0 {
			return fmt.Sprintf("Secret %s/%s does not exist, or has no %s", s.SecretNamespace(), ref.Name, ref.Key)
		}
	}
	if s.Spec.CA == nil {
		return ""
	}
	secret := "Secret " + s.SecretNamespace() + "/" + s.Spec.CA.SecretName
	switch {
	case len(s.chain) == 0 || !s.chain[0].IsCA:
		return secret + " does not hold the certificate of a CA"
	case now.After(s.chain[0].NotAfter):
		return "the certificate in " + secret + " has expired"
	}
	return ""
}

// isRegistered reports whether the ACME account in the status matches the issuer.
func (s *signer) isRegistered() bool {
	return s.Status.ACME.LastAttemptVersion == s.version && s.Status.ACME.URI != ""
}

// whyNotReady returns why the issuer cannot sign, or "".
func (s *signer) whyNotReady(now time.Time) string {
	if problem := s.problem(now); problem != "" || s.Spec.ACME == nil || s.isRegistered() {
		return problem
	}
	if s.Status.ACME.LastAttemptVersion == s.version && s.Status.ACME.Failures > 0 {
		return s.Ready().Message
	}
	return "its ACME account is being registered"
}

// statusWith returns the issuer's status with a Ready condition. problem may be "".
func (s *signer) statusWith(problem string, now time.Time) certapi.IssuerStatus {
	status := *s.Status.DeepCopy()
	ready := metav1.Condition{Type: addon.ConditionReady, Status: metav1.ConditionTrue, Reason: "IsReady"}
	switch {
	case problem != "":
		ready.Status, ready.Reason, ready.Message = metav1.ConditionFalse, "ErrInitIssuer", problem
	case s.Spec.CA != nil:
		ready.Reason, ready.Message = "KeyPairVerified", "Signing CA verified"
	case s.Spec.ACME != nil:
		ready.Reason, ready.Message = "ACMEAccountRegistered", "The ACME account was registered with the ACME server"
	}
	setCondition(&status.Conditions, ready, s.Generation, now)
	return status
}

func setCondition(conditions *[]metav1.Condition, c metav1.Condition, generation int64, now time.Time) {
	c.ObservedGeneration, c.LastTransitionTime = generation, *timestamp(now)
	apimeta.SetStatusCondition(conditions, c)
}

func timestamp(t time.Time) *metav1.Time { return new(metav1.NewTime(t.Truncate(time.Second))) }

func (s *signer) mustRegister(now time.Time) bool {
	return s.Spec.ACME != nil && !s.isRegistered() && s.problem(now) == ""
}

// dueAt returns when the issuer next needs work.
func (s *signer) dueAt(now time.Time) time.Time {
	switch acme := &s.Status.ACME; {
	case s.mustRegister(now) && acme.LastAttemptVersion == s.version && acme.RetryTime != nil:
		return acme.RetryTime.Time
	case s.mustRegister(now), !equality.Semantic.DeepEqual(s.Status, s.statusWith(s.problem(now), now)):
		return now
	}
	return engine.Never
}

// syncIssuer registers an issuer's account if necessary, and updates its status.
func (m *manager) syncIssuer(ctx context.Context, s *signer) error {
	status := s.statusWith(s.problem(time.Now()), time.Now())
	if s.mustRegister(time.Now()) {
		uri, err := m.register(ctx, s)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		status.ACME = certapi.ACMEStatus{
			URI:                 uri,
			LastRegisteredEmail: s.Spec.ACME.Email,
			LastAttemptVersion:  s.version,
		}
		if err != nil {
			failure := s.explain(err)
			status = s.statusWith(failure.Message, time.Now())
			status.ACME = certapi.ACMEStatus{LastAttemptVersion: s.version, Failures: 1}
			if s.Status.ACME.LastAttemptVersion == s.version {
				status.ACME.Failures += s.Status.ACME.Failures
			}
			delay := max(min(failure.RetryAfter, retryMax), accountBackoff.Delay(int(status.ACME.Failures)))
			status.ACME.RetryTime = timestamp(time.Now().Add(delay))
		}
	}
	return m.store.Mutate(ctx, func(tx *state.Txn) { setIssuerStatus(tx, s.Issuer, status) })
}
