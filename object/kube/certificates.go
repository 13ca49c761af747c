package kube

import (
	"net/mail"
	"net/netip"
	"net/url"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/object"
)

func validateCertificates(at *field.Path, s *object.CertificatesSpec) (errs field.ErrorList) {
	if s == nil {
		return nil
	}
	if s.Authority == "" {
		errs = append(errs, field.Required(at.Child("authority"),
			"write the address of an ACME directory, such as https://acme-v02.api.letsencrypt.org/directory"))
	} else if !servesACME(s.Authority) {
		errs = append(errs, field.Invalid(at.Child("authority"), s.Authority, mustServeACME))
	}
	if s.Staging != "" && !servesACME(s.Staging) {
		errs = append(errs, field.Invalid(at.Child("staging"), s.Staging, mustServeACME))
	}
	if parsed, err := mail.ParseAddress(s.Contact); s.Contact != "" && (err != nil || parsed.Address != s.Contact) {
		errs = append(errs, field.Invalid(at.Child("contact"), s.Contact, "must be an e-mail address alone"))
	}
	if !s.AcceptTerms {
		errs = append(errs, field.Required(at.Child("acceptTerms"),
			"authorities sign only for those who accept their terms: read them, and set this to true"))
	}
	return errs
}

const mustServeACME = "must be the https address of an ACME directory"

// servesACME reports whether text is a valid ACME directory URL. Plain HTTP is allowed only on loopback, for test CAs.
func servesACME(text string) bool {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || u.User != nil {
		return false
	}
	address, err := netip.ParseAddr(u.Hostname())
	return u.Scheme == "https" || u.Scheme == "http" && err == nil && address.IsLoopback()
}
