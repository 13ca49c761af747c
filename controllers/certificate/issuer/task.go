package issuer

import (
	"crypto/x509"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object/addon"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// minGap is the shortest time between two ACME orders for a certificate, and between two renewals.
const minGap = time.Minute

// task is a declared Certificate, with a snapshot of everything that its issuance depends on.
type task struct {
	*certapi.ManagedCertificate
	now      time.Time
	secret   *corev1.Secret    // nil if it does not exist
	leaf     *x509.Certificate // the certificate in secret, or nil
	provided bool              // the repository provides the Secret
	inert    string            // why nothing is issued until a commit changes that, or ""
	signer   *signer           // nil if inert is set
	request  string            // a digest of all that the certificate depends on
	hint     renewalHint       // zero unless followsCA
}

func secretKey(c *certapi.ManagedCertificate) state.Key {
	return state.Key{Namespace: c.Namespace, Name: c.Spec.SecretName}
}

func issuerKey(c *certapi.ManagedCertificate) state.Key {
	return state.Key{Namespace: c.IssuerNamespace(), Name: c.Spec.IssuerRef.Name}
}

func (m *manager) taskOf(r state.Reader, c *certapi.ManagedCertificate, now time.Time) *task {
	t := &task{ManagedCertificate: c, now: now}
	secret, _ := state.Get[*corev1.Secret](r, secretKey(c))
	t.setSecret(secret)
	switch owner := tables.CertificateOf(r, secretKey(c)); {
	case owner != nil && owner.Name == c.Name:
		t.signer = signerOf(r, tables.IssuerOf(r, c))
		t.request = requestDigest(c.Spec, t.signer)
		if t.followsCA() {
			t.hint = m.hintFor(secretKey(c), secret.Data[corev1.TLSCertKey])
		}
	case owner != nil:
		t.inert = "its Secret belongs to Certificate " + owner.Name
	case tables.IsSecretProvided(r, secretKey(c)):
		t.inert, t.provided = "the repository provides the Secret, so nothing is issued", true
	default:
		t.inert = tables.WhyUnusable(r, c)
	}
	return t
}

func (t *task) setSecret(secret *corev1.Secret) {
	t.secret, t.leaf = secret, nil
	if secret == nil {
		return
	}
	if chain := parseCertificates(secret.Data[corev1.TLSCertKey]); len(chain) > 0 {
		t.leaf = chain[0]
	}
}

// requestDigest omits the fields that can change without a new certificate.
func requestDigest(spec certapi.ManagedCertificateSpec, s *signer) string {
	spec.SecretTemplate, spec.AdditionalOutputFormats = addon.SecretTemplateMetadata{}, nil
	spec.RenewBefore, spec.RenewBeforePercentage = nil, nil
	spec.PrivateKey.RotationPolicy, spec.PrivateKey.Encoding = "", ""
	spec.IssuerRef = certapi.IssuerRef{}
	if acme := s.Spec.ACME; acme != nil {
		return digest(spec, acme.Server)
	}
	return digest(spec, s.Spec, encodeCertificates(s.chain))
}

// isCurrent reports whether the Secret holds what the Certificate requests. The certificate may have expired.
func (t *task) isCurrent() bool {
	return t.inert == "" && t.leaf != nil && t.secret.Annotations[certapi.IssuedAnnotation] == t.request
}

// followsCA reports whether the CA may bring the renewal of a current certificate forward, for example because it has
// revoked the certificate.
func (t *task) followsCA() bool {
	hasOwnSchedule := t.Spec.RenewBefore != nil || t.Spec.RenewBeforePercentage != nil
	return t.isCurrent() && t.signer.Spec.ACME != nil && !hasOwnSchedule
}

func (t *task) validity() validity {
	v := validity{notBefore: t.leaf.NotBefore, notAfter: t.leaf.NotAfter}
	if t.Status.RetryTime == nil {
		v.issued = t.Status.LastAttemptTime
	}
	return v
}

// plannedRenewal returns when to renew a current certificate, unless the CA suggests an earlier time.
func (t *task) plannedRenewal() time.Time {
	v := t.validity()
	before, gap := v.lifetime()/3, minGap
	if d := t.Spec.RenewBefore; d != nil && d.Duration < v.lifetime() {
		before = d.Duration
	} else if percent := t.Spec.RenewBeforePercentage; percent != nil {
		before = v.lifetime() / 100 * time.Duration(*percent)
	}
	if t.signer.Spec.ACME != nil {
		gap = max(gap, v.lifetime()/10)
	}
	return v.renewalAt(v.notAfter.Add(-before), gap)
}

func (t *task) renewalTime() time.Time {
	if suggested, ok := t.hint.renewalTime(t.validity()); ok {
		return earliest(suggested, t.plannedRenewal())
	}
	return t.plannedRenewal()
}

func (t *task) needsIssuance() bool {
	if t.inert != "" {
		return false
	}
	// A new leader may not know yet that the CA has asked for the renewal.
	hasBegun := t.followsCA() && t.Status.RetryTime != nil && t.Status.LastAttemptVersion == t.attemptVersion()
	return !t.isCurrent() || hasBegun || !t.now.Before(t.renewalTime())
}

// attemptVersion changes with anything that may make a failed attempt succeed.
func (t *task) attemptVersion() string { return digest(t.request, t.Labels, t.signer.version) }

// dueAt returns the time of the next attempt to issue.
func (t *task) dueAt() time.Time {
	switch s := &t.Status; {
	case t.inert != "" || t.signer.whyNotReady(t.now) != "":
		return engine.Never
	case !t.needsIssuance():
		return t.renewalTime()
	case s.RetryTime != nil && s.LastAttemptVersion == t.attemptVersion():
		return s.RetryTime.Time
	case s.LastAttemptTime != nil && t.signer.Spec.ACME != nil:
		return s.LastAttemptTime.Add(minGap)
	}
	return t.now
}

// ready returns the Ready condition.
func (t *task) ready() metav1.Condition {
	c := metav1.Condition{Type: addon.ConditionReady, Status: metav1.ConditionFalse}
	switch {
	case t.provided:
		c.Status, c.Reason, c.Message = metav1.ConditionTrue, esapi.ReasonSecretDeclared, t.inert
	case t.inert != "":
		c.Reason, c.Message = "NotIssued", t.inert
	case t.leaf == nil:
		c.Reason, c.Message = "DoesNotExist", "Issuing certificate as Secret does not exist"
	case !t.isCurrent():
		c.Reason, c.Message = "SecretMismatch", "Issuing certificate as the Secret does not match the spec or issuer"
	case t.now.After(t.leaf.NotAfter):
		c.Reason, c.Message = "Expired", "Certificate expired on "+t.leaf.NotAfter.UTC().Format(time.RFC1123)
	default:
		c.Status, c.Reason = metav1.ConditionTrue, "Ready"
		c.Message = "Certificate is up to date and has not expired"
	}
	return c
}

// status returns the status that describes the Secret and the issuer.
func (t *task) status() certapi.ManagedCertificateStatus {
	s := *t.Status.DeepCopy()
	setCondition(&s.Conditions, t.ready(), t.Generation, t.now)
	s.NotBefore, s.NotAfter, s.RenewalTime = nil, nil, nil
	if t.isCurrent() {
		s.NotBefore, s.NotAfter = timestamp(t.leaf.NotBefore), timestamp(t.leaf.NotAfter)
		s.RenewalTime = timestamp(t.plannedRenewal())
	}
	if !t.needsIssuance() {
		apimeta.RemoveStatusCondition(&s.Conditions, certapi.ConditionIssuing)
		s.FailedIssuanceAttempts, s.LastFailureTime, s.RetryTime = 0, nil, nil
	} else if why := t.signer.whyNotReady(t.now); why != "" {
		why = "waiting for its issuer " + t.signer.Name + ": " + why
		status := metav1.ConditionTrue
		if t.isCurrent() { // the renewal is overdue
			status = metav1.ConditionFalse
		}
		t.setIssuing(&s, status, "IssuerNotReady", why)
	}
	return s
}

func (t *task) setIssuing(s *certapi.ManagedCertificateStatus, status metav1.ConditionStatus, reason, message string) {
	c := metav1.Condition{Type: certapi.ConditionIssuing, Status: status, Reason: reason, Message: message}
	setCondition(&s.Conditions, c, t.Generation, t.now)
}

// needsRefresh reports whether the status or the form of the Secret is out of date.
func (t *task) needsRefresh() bool {
	return !equality.Semantic.DeepEqual(t.Status, t.status()) || t.hasOutdatedForm()
}
