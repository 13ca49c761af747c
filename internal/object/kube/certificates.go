package kube

import (
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
)

func validateCertificates(at *field.Path, s *object.CertificatesSpec) (errs field.ErrorList) {
	if s == nil {
		return nil
	}
	if s.Authority == "" {
		errs = append(errs, field.Required(at.Child("authority"),
			"the URL of an ACME directory, such as https://acme-v02.api.letsencrypt.org/directory"))
	} else if !certapi.IsACMEURL(s.Authority) {
		errs = append(errs, field.Invalid(at.Child("authority"), s.Authority, certapi.InvalidACMEURL))
	}
	if s.Staging != "" && !certapi.IsACMEURL(s.Staging) {
		errs = append(errs, field.Invalid(at.Child("staging"), s.Staging, certapi.InvalidACMEURL))
	}
	if s.Contact != "" && !certapi.IsEmailAddress(s.Contact) {
		errs = append(errs, field.Invalid(at.Child("contact"), s.Contact, certapi.InvalidEmail))
	}
	if !s.AcceptTerms {
		errs = append(errs, field.Required(at.Child("acceptTerms"),
			"read the CA's terms of service, and set this to true to accept them"))
	}
	return errs
}
