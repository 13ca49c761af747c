package issuer

import (
	"cmp"
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/cluster/reload"
	"github.com/mainstay-cluster/mainstay/controllers/certificate/acme"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/state"
)

// outcome is the result of an attempt. It has succeeded if Message is "".
type outcome struct {
	acme.Error
	chain, root []*x509.Certificate
}

func failed(message string) outcome { return outcome{Error: acme.Error{Message: message}} }

func (t *task) writeStatus(tx *state.Txn, s certapi.ManagedCertificateStatus) {
	t.ManagedCertificate = t.DeepCopy()
	t.Status = s
	t.Status = t.status()
	tx.SetStatus(t.ManagedCertificate)
}

func (t *task) events(tx *state.Txn) event.Recorder {
	return event.For(tx, t.ManagedCertificate, "cert-manager-certificates-issuing", t.now)
}

// refresh updates the status, and the Secret's form.
func (t *task) refresh(tx *state.Txn) {
	if t.hasOutdatedForm() {
		data := t.secret.Data
		key, _ := parseKey(data[corev1.TLSPrivateKeyKey]) // this package has written it
		t.writeSecret(tx, key, data[corev1.TLSCertKey], data[certapi.CAKey])
	}
	t.writeStatus(tx, t.Status)
}

// recordAttempt counts an attempt as failed before it begins.
func (t *task) recordAttempt(tx *state.Txn) {
	s := *t.Status.DeepCopy()
	if s.LastAttemptVersion != t.attemptVersion() {
		s.FailedIssuanceAttempts = 0
	}
	s.FailedIssuanceAttempts++
	s.LastAttemptTime, s.LastAttemptVersion = timestamp(t.now), t.attemptVersion()
	s.RetryTime = timestamp(t.now.Add(retryBackoff.Delay(int(s.FailedIssuanceAttempts))))
	if t.Issuing().Reason != "Failed" { // a failure stays visible until an attempt succeeds
		t.setIssuing(&s, metav1.ConditionTrue, "Issuing", "the certificate is being issued")
		t.events(tx).Normal("Issuing", "Issuing certificate")
	}
	t.writeStatus(tx, s)
}

// recordFailure records why there is no new certificate. The next attempt is at least wait from now.
func (t *task) recordFailure(tx *state.Txn, message string, wait time.Duration) {
	s := *t.Status.DeepCopy()
	s.LastFailureTime = timestamp(t.now)
	if s.RetryTime == nil || s.RetryTime.Time.Before(t.now.Add(wait)) {
		s.RetryTime = timestamp(t.now.Add(wait))
	}
	if message != t.Issuing().Message {
		t.events(tx).Warning("Failed", message)
	}
	t.setIssuing(&s, metav1.ConditionFalse, "Failed", message)
	t.writeStatus(tx, s)
}

// recordRefusal is recordFailure for a problem that is found before an attempt. No CA was asked, so it has no backoff.
func (t *task) recordRefusal(tx *state.Txn, message string) {
	t.ManagedCertificate = t.DeepCopy()
	t.Status.LastAttemptVersion, t.Status.RetryTime = t.attemptVersion(), nil
	t.recordFailure(tx, message, minGap)
}

// waitAfter returns how long a failed attempt delays the next one at least. Let's Encrypt pauses a name that keeps
// failing validation more than once a day.
func (t *task) waitAfter(failure acme.Error) time.Duration {
	wait := min(failure.RetryAfter, retryMax)
	if failure.ValidationFailed {
		limit := retryLimit(t.Status.NotBefore, t.Status.NotAfter)
		wait = max(wait, exponential(retryFirst, limit, t.Status.FailedIssuanceAttempts))
	}
	return wait
}

// retryLimit returns the longest backoff. It is shorter for a short-lived certificate.
func retryLimit(notBefore, notAfter *metav1.Time) time.Duration {
	if notAfter == nil {
		return retryMax
	}
	return max(retryFirst, min(retryMax, notAfter.Sub(notBefore.Time)/10))
}

// record writes the result of an attempt.
func (t *task) record(tx *state.Txn, key crypto.Signer, result outcome) {
	if result.NoAccount {
		status := *t.signer.Status.DeepCopy()
		status.ACME = certapi.ACMEStatus{}
		setIssuerStatus(tx, t.signer.Issuer, status)
	}
	if result.Message != "" {
		t.setChallenges(tx, nil)
		t.recordFailure(tx, result.Message, t.waitAfter(result.Error))
		return
	}
	t.writeHostStatus(tx, object.CertificateStatus{})
	t.writeSecret(tx, key, encodeCertificates(result.chain), encodeCertificates(result.root))
	s := *t.Status.DeepCopy()
	s.Revision++
	s.RetryTime, s.LastAttemptTime = nil, timestamp(t.now)
	t.writeStatus(tx, s)
	t.events(tx).Normal("Issuing", "The certificate has been successfully issued")
}

// setChallenges makes the routers serve these responses, and no others, for the Certificate.
func (t *task) setChallenges(tx *state.Txn, responses map[string]string) {
	var status object.CertificateStatus
	if live, ok := state.Get[*object.Certificate](tx, secretKey(t.ManagedCertificate)); ok {
		status = live.Status
	}
	status.ChallengeResponses = responses
	t.writeHostStatus(tx, status)
}

// writeHostStatus writes the object.Certificate that has the name of the Secret. The routers get challenges from that
// object, and package controllers/certificate deletes the Secret along with it once both are unused.
func (t *task) writeHostStatus(tx *state.Txn, status object.CertificateStatus) {
	c, exists := state.Get[*object.Certificate](tx, secretKey(t.ManagedCertificate))
	if exists {
		c = c.DeepCopy()
		c.Status = status
		tx.SetStatus(c)
		return
	}
	c = &object.Certificate{ObjectMeta: metav1.ObjectMeta{Namespace: t.Namespace, Name: t.Spec.SecretName}}
	c.Status = status
	tx.Create(c)
	tx.SetStatus(c)
}

func (t *task) annotations() map[string]string {
	annotations := map[string]string{}
	maps.Copy(annotations, t.Spec.SecretTemplate.Annotations)
	maps.Copy(annotations, map[string]string{
		certapi.IssuedAnnotation:           t.request,
		"cert-manager.io/certificate-name": t.Name,
		"cert-manager.io/issuer-name":      t.Spec.IssuerRef.Name,
		"cert-manager.io/issuer-kind":      cmp.Or(t.Spec.IssuerRef.Kind, certapi.IssuerKind),
		"cert-manager.io/common-name":      t.Spec.CommonName,
		"cert-manager.io/alt-names":        strings.Join(t.Spec.DNSNames, ","),
	})
	return annotations
}

// hasOutdatedForm reports whether the Secret of a current certificate needs other metadata or formats.
func (t *task) hasOutdatedForm() bool {
	if !t.isCurrent() {
		return false
	}
	data := t.secret.Data
	isPKCS8 := strings.HasPrefix(string(data[corev1.TLSPrivateKeyKey]), "-----BEGIN "+pkcs8Type)
	return !maps.Equal(t.secret.Labels, t.Spec.SecretTemplate.Labels) ||
		!maps.Equal(t.secret.Annotations, t.annotations()) ||
		isPKCS8 != usesPKCS8(t.Spec.PrivateKey) ||
		t.HasFormat(certapi.FormatDER) != (data[certapi.DERKey] != nil) ||
		t.HasFormat(certapi.FormatCombinedPEM) != (data[certapi.CombinedPEMKey] != nil)
}

// writeSecret writes the Secret, and restarts the workloads that ask for it.
func (t *task) writeSecret(tx *state.Txn, key crypto.Signer, chain, root []byte) {
	block := encodeKey(key, t.Spec.PrivateKey)
	data := map[string][]byte{corev1.TLSCertKey: chain, corev1.TLSPrivateKeyKey: pem.EncodeToMemory(block)}
	if len(root) > 0 {
		data[certapi.CAKey] = root
	}
	if t.HasFormat(certapi.FormatDER) {
		data[certapi.DERKey] = block.Bytes
	}
	if t.HasFormat(certapi.FormatCombinedPEM) {
		data[certapi.CombinedPEMKey] = slices.Concat(data[corev1.TLSPrivateKeyKey], []byte("\n"), chain)
	}
	secret := &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{
			Namespace:   t.Namespace,
			Name:        t.Spec.SecretName,
			Labels:      maps.Clone(t.Spec.SecretTemplate.Labels),
			Annotations: t.annotations(),
		},
		Type: corev1.SecretTypeTLS,
		Data: data,
	}
	if t.secret == nil { // New Pods have waited for it, and those of a rebuilt cluster already have one.
		tx.Create(secret)
	} else {
		secret.ResourceVersion = t.secret.ResourceVersion
		tx.Update(secret)
		reload.OnSecretChange(tx, t.secret, secret)
	}
	t.setSecret(secret)
}
