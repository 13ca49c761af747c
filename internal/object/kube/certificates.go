package kube

import (
	"net/netip"
	"net/url"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func validateCertificates(at *field.Path, s *object.CertificatesSpec) (errs field.ErrorList) {
	if s == nil {
		return nil
	}
	if s.Authority == "" {
		errs = append(errs, field.Required(at.Child("authority"),
			"the URL of an ACME directory, such as https://acme-v02.api.letsencrypt.org/directory"))
	} else if !isACMEURL(s.Authority) {
		errs = append(errs, field.Invalid(at.Child("authority"), s.Authority, invalidACMEURL))
	}
	if s.Staging != "" && !isACMEURL(s.Staging) {
		errs = append(errs, field.Invalid(at.Child("staging"), s.Staging, invalidACMEURL))
	}
	if s.Contact != "" && !isEmailAddress(s.Contact) {
		errs = append(errs, field.Invalid(at.Child("contact"), s.Contact, invalidEmail))
	}
	if !s.AcceptTerms {
		errs = append(errs, field.Required(at.Child("acceptTerms"),
			"read the CA's terms of service, and set this to true to accept them"))
	}
	return errs
}

const invalidACMEURL = "must be the https URL of an ACME directory"

// isACMEURL reports whether text is a valid ACME directory URL. Plain HTTP is allowed only on loopback, for test CAs.
func isACMEURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || u.User != nil {
		return false
	}
	address, err := netip.ParseAddr(u.Hostname())
	return u.Scheme == "https" || u.Scheme == "http" && err == nil && address.IsLoopback()
}
