package kube

import (
	"crypto/x509"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

var (
	issuerValidators = validators{create: onCreate(validateIssuer)}

	issuerPrinter = newPrinter(issuerCells,
		nameColumn,
		stringColumn("Ready", "Whether it can sign certificates."),
		wide(stringColumn("Status", "The details of its state.")),
		ageColumn)
)

func issuerCells(obj object.Object) []any {
	i := object.AsIssuer(obj)
	ready := conditionCell(i.Status.Conditions, object.ConditionReady)
	return []any{i.Name, ready, i.Ready().Message, age(i.CreationTimestamp)}
}

func validateIssuer(obj object.Object) field.ErrorList {
	v, at, issuer := newExternalValidator(obj), field.NewPath("spec"), object.AsIssuer(obj)
	spec := &issuer.Spec
	v.checkOneOf(at, map[string]bool{
		"acme":       spec.ACME != nil,
		"ca":         spec.CA != nil,
		"selfSigned": spec.SelfSigned != nil,
	})
	if spec.CA != nil {
		v.checkName(at.Child("ca", "secretName"), spec.CA.SecretName, validation.IsDNS1123Subdomain)
	}
	if spec.ACME != nil {
		v.checkACME(at.Child("acme"), spec.ACME)
	}
	return v.errs
}

func (v *externalValidator) checkACME(at *field.Path, acme *object.ACMEIssuer) {
	if !isACMEURL(acme.Server) {
		v.add(field.Invalid(at.Child("server"), acme.Server, invalidACMEURL))
	}
	if acme.Email != "" && !isEmailAddress(acme.Email) {
		v.add(field.Invalid(at.Child("email"), acme.Email, invalidEmail))
	}
	if len(acme.CABundle) > 0 && !x509.NewCertPool().AppendCertsFromPEM(acme.CABundle) {
		v.add(field.Invalid(at.Child("caBundle"), field.OmitValueType{}, "must be PEM certificates, in base64"))
	}
	if len(acme.CABundle) > 0 && acme.SkipTLSVerify {
		v.add(field.Forbidden(at.Child("skipTLSVerify"), "cannot be combined with caBundle: remove one of them"))
	}
	v.checkKeyRef(at.Child("privateKeySecretRef"), acme.AccountKey())
	if binding := acme.ExternalAccountBinding; binding != nil {
		v.require(at.Child("externalAccountBinding", "keyID"), binding.KeyID)
		v.checkKeyRef(at.Child("externalAccountBinding", "keySecretRef"), binding.KeySecretRef)
	}
	if !v.fits(at.Child("solvers"), len(acme.Solvers)) {
		return
	}
	for i, solver := range acme.Solvers {
		at := at.Child("solvers").Index(i)
		v.checkOneOf(at, map[string]bool{"http01": solver.HTTP01 != nil, "dns01": solver.DNS01 != nil})
		v.fits(at.Child("selector", "dnsNames"), len(solver.Selector.DNSNames))
		v.fits(at.Child("selector", "dnsZones"), len(solver.Selector.DNSZones))
		if solver.DNS01 != nil {
			v.checkDNS01(at.Child("dns01"), solver.DNS01)
		}
	}
}

func (v *externalValidator) checkKeyRef(at *field.Path, ref object.KeyRef) {
	v.checkName(at.Child("name"), ref.Name, validation.IsDNS1123Subdomain)
	v.checkName(at.Child("key"), ref.Key, validation.IsConfigMapKey)
}

func (v *externalValidator) checkDNS01(at *field.Path, s *object.DNS01Solver) {
	v.checkOneOf(at, map[string]bool{
		"acmeDNS":      s.ACMEDNS != nil,
		"cloudflare":   s.Cloudflare != nil,
		"digitalocean": s.DigitalOcean != nil,
		"rfc2136":      s.RFC2136 != nil,
		"route53":      s.Route53 != nil,
	})
	for _, secret := range s.Secrets() {
		if isRequired := s.ACMEDNS != nil || s.DigitalOcean != nil; isRequired || isSet(secret.KeyRef) {
			provider, name, _ := strings.Cut(secret.Field, ".")
			v.checkKeyRef(at.Child(provider, name), secret.KeyRef)
		}
	}
	switch {
	case s.ACMEDNS != nil:
		u, err := url.Parse(s.ACMEDNS.Host)
		if err != nil || u.Host == "" || u.User != nil || u.Scheme != "http" && u.Scheme != "https" {
			v.add(field.Invalid(at.Child("acmeDNS", "host"), field.OmitValueType{}, "must be a URL without a password"))
		}
	case s.Cloudflare != nil:
		hasKey, hasToken := isSet(s.Cloudflare.APIKeySecretRef), isSet(s.Cloudflare.APITokenSecretRef)
		v.checkOneOf(at.Child("cloudflare"), map[string]bool{"apiKeySecretRef": hasKey, "apiTokenSecretRef": hasToken})
		if hasKey {
			v.require(at.Child("cloudflare", "email"), s.Cloudflare.Email)
		}
	case s.RFC2136 != nil:
		v.checkRFC2136(at.Child("rfc2136"), s.RFC2136)
	case s.Route53 != nil:
		v.checkRoute53(at.Child("route53"), s.Route53)
	}
}

func isSet(ref object.KeyRef) bool { return ref != object.KeyRef{} }

var tsigAlgorithms = []string{"HMACSHA1", "HMACSHA256", "HMACSHA512"}

func (v *externalValidator) checkRFC2136(at *field.Path, p *object.RFC2136Provider) {
	host, port, err := net.SplitHostPort(p.Nameserver)
	if err != nil {
		host, port = strings.Trim(p.Nameserver, "[]"), "53"
	}
	_, addressErr := netip.ParseAddr(host)
	if _, err := strconv.ParseUint(port, 10, 16); err != nil || addressErr != nil && !isCertificateHost(host) {
		v.add(field.Invalid(at.Child("nameserver"), p.Nameserver, "must be a host, with an optional port"))
	}
	if p.TSIGKeyName == "" && !isSet(p.TSIGSecretSecretRef) {
		return
	}
	v.require(at.Child("tsigKeyName"), p.TSIGKeyName)
	if !isSet(p.TSIGSecretSecretRef) {
		v.add(field.Required(at.Child("tsigSecretSecretRef"), ""))
	}
	if !slices.Contains(tsigAlgorithms, strings.ToUpper(p.TSIGAlgorithm)) {
		const text = "must be HMACSHA256, HMACSHA512 or HMACSHA1; cert-manager's default, HMACMD5, is not supported"
		v.add(field.Invalid(at.Child("tsigAlgorithm"), p.TSIGAlgorithm, text))
	}
}

func (v *externalValidator) checkRoute53(at *field.Path, p *object.Route53Provider) {
	if !isSet(p.SecretAccessKeySecretRef) {
		const text = "the servers' own cloud credentials are never used: create an access key, and name it here"
		v.add(field.Required(at.Child("secretAccessKeySecretRef"), text))
		return
	}
	v.checkOneOf(at, map[string]bool{
		"accessKeyID":          p.AccessKeyID != "",
		"accessKeyIDSecretRef": isSet(p.AccessKeyIDSecretRef),
	})
	if p.Region != "" { // it becomes part of a host name
		v.checkName(at.Child("region"), p.Region, validation.IsDNS1123Label)
	}
}
