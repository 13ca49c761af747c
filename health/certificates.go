package health

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// kindHostCertificate stands for object.Certificate, whose kind has the same name as cert-manager's.
const kindHostCertificate = "HostCertificate"

// judgeManagedCertificate checks a Certificate. A failed renewal is only advice while the certificate is still valid.
func judgeManagedCertificate(in *inputs, c *certapi.ManagedCertificate) verdict {
	subject, ready, issuing := RefOf(c), c.Ready(), c.Issuing()
	command, failed := describeCommand(subject), issuing.Status == metav1.ConditionFalse
	secret := state.Key{Namespace: c.Namespace, Name: c.Spec.SecretName}
	var v verdict
	switch owner := tables.CertificateOf(in.view, secret); {
	case ready.Status == metav1.ConditionTrue && !failed:
		return judgeRenewal(in, c)
	case ready.Status == metav1.ConditionTrue:
		text := withDetail(subject.String()+" cannot be renewed", hosts.IssuingMessage(c))
		v = newAdvisory(subject, reasonCertificateExpiring, text, command)
	case owner == nil || owner.Name != c.Name: // nothing depends on it
		text := withDetail(subject.String()+" is not issued", ready.Message)
		return newAdvisory(subject, reasonCertificateInvalid, text, command)
	case !failed:
		v = newVerdict(subject, Progressing, reasonCertificatePending, subject.String()+" is being issued", command)
		return failAfter(in, creationGrace, v, withDetail(subject.String()+" has not been issued", issuing.Message))
	default:
		text := withDetail(subject.String()+" cannot be issued", hosts.IssuingMessage(c))
		v = newVerdict(subject, Degraded, reasonCertificateInvalid, text, command)
	}
	v.Since = issuing.LastTransitionTime.Time
	return v
}
