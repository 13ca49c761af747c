package certapi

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

	"github.com/mainstay-cluster/mainstay/internal/object/addon"
)

type validator struct{ *addon.Validator }

func validateIssuer(base *addon.Validator, obj addon.Object) {
	v, at, issuer := validator{base}, field.NewPath("spec"), AsIssuer(obj)
	spec := &issuer.Spec
	v.CheckOneOf(at, map[string]bool{
		"acme":       spec.ACME != nil,
		"ca":         spec.CA != nil,
		"selfSigned": spec.SelfSigned != nil,
	})
	if spec.CA != nil {
		v.CheckName(at.Child("ca", "secretName"), spec.CA.SecretName, validation.IsDNS1123Subdomain)
	}
	if spec.ACME != nil {
		v.checkACME(at.Child("acme"), spec.ACME)
	}
}

func (v validator) checkACME(at *field.Path, acme *ACMEIssuer) {
	if !IsACMEURL(acme.Server) {
		v.Add(field.Invalid(at.Child("server"), acme.Server, InvalidACMEURL))
	}
	if acme.Email != "" && !IsEmailAddress(acme.Email) {
		v.Add(field.Invalid(at.Child("email"), acme.Email, InvalidEmail))
	}
	if len(acme.CABundle) > 0 && !x509.NewCertPool().AppendCertsFromPEM(acme.CABundle) {
		v.Add(field.Invalid(at.Child("caBundle"), field.OmitValueType{}, "must be PEM certificates, in base64"))
	}
	if len(acme.CABundle) > 0 && acme.SkipTLSVerify {
		v.Add(field.Forbidden(at.Child("skipTLSVerify"), "cannot be combined with caBundle: remove one of them"))
	}
	v.checkKeyRef(at.Child("privateKeySecretRef"), acme.AccountKey())
	if binding := acme.ExternalAccountBinding; binding != nil {
		v.Require(at.Child("externalAccountBinding", "keyID"), binding.KeyID)
		v.checkKeyRef(at.Child("externalAccountBinding", "keySecretRef"), binding.KeySecretRef)
	}
	if !v.Fits(at.Child("solvers"), len(acme.Solvers)) {
		return
	}
	for i, solver := range acme.Solvers {
		at := at.Child("solvers").Index(i)
		v.CheckOneOf(at, map[string]bool{"http01": solver.HTTP01 != nil, "dns01": solver.DNS01 != nil})
		v.Fits(at.Child("selector", "dnsNames"), len(solver.Selector.DNSNames))
		v.Fits(at.Child("selector", "dnsZones"), len(solver.Selector.DNSZones))
		if solver.DNS01 != nil {
			v.checkDNS01(at.Child("dns01"), solver.DNS01)
		}
	}
}

func (v validator) checkKeyRef(at *field.Path, ref KeyRef) {
	v.CheckName(at.Child("name"), ref.Name, validation.IsDNS1123Subdomain)
	v.CheckName(at.Child("key"), ref.Key, validation.IsConfigMapKey)
}

func (v validator) checkDNS01(at *field.Path, s *DNS01Solver) {
	v.CheckOneOf(at, map[string]bool{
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
			v.Add(field.Invalid(at.Child("acmeDNS", "host"), field.OmitValueType{}, "must be a URL without a password"))
		}
	case s.Cloudflare != nil:
		hasKey, hasToken := isSet(s.Cloudflare.APIKeySecretRef), isSet(s.Cloudflare.APITokenSecretRef)
		v.CheckOneOf(at.Child("cloudflare"), map[string]bool{"apiKeySecretRef": hasKey, "apiTokenSecretRef": hasToken})
		if hasKey {
			v.Require(at.Child("cloudflare", "email"), s.Cloudflare.Email)
		}
	case s.RFC2136 != nil:
		v.checkRFC2136(at.Child("rfc2136"), s.RFC2136)
	case s.Route53 != nil:
		v.checkRoute53(at.Child("route53"), s.Route53)
	}
}

func isSet(ref KeyRef) bool { return ref != KeyRef{} }

var tsigAlgorithms = []string{"HMACSHA1", "HMACSHA256", "HMACSHA512"}

func (v validator) checkRFC2136(at *field.Path, p *RFC2136Provider) {
	host, port, err := net.SplitHostPort(p.Nameserver)
	if err != nil {
		host, port = strings.Trim(p.Nameserver, "[]"), "53"
	}
	_, addressErr := netip.ParseAddr(host)
	if _, err := strconv.ParseUint(port, 10, 16); err != nil || addressErr != nil && !isCertificateHost(host) {
		v.Add(field.Invalid(at.Child("nameserver"), p.Nameserver, "must be a host, with an optional port"))
	}
	if p.TSIGKeyName == "" && !isSet(p.TSIGSecretSecretRef) {
		return
	}
	v.Require(at.Child("tsigKeyName"), p.TSIGKeyName)
	if !isSet(p.TSIGSecretSecretRef) {
		v.Add(field.Required(at.Child("tsigSecretSecretRef"), ""))
	}
	if !slices.Contains(tsigAlgorithms, strings.ToUpper(p.TSIGAlgorithm)) {
		const text = "must be HMACSHA256, HMACSHA512 or HMACSHA1; cert-manager's default, HMACMD5, is not supported"
		v.Add(field.Invalid(at.Child("tsigAlgorithm"), p.TSIGAlgorithm, text))
	}
}

func (v validator) checkRoute53(at *field.Path, p *Route53Provider) {
	if !isSet(p.SecretAccessKeySecretRef) {
		const text = "the servers' own cloud credentials are never used: create an access key, and name it here"
		v.Add(field.Required(at.Child("secretAccessKeySecretRef"), text))
		return
	}
	v.CheckOneOf(at, map[string]bool{
		"accessKeyID":          p.AccessKeyID != "",
		"accessKeyIDSecretRef": isSet(p.AccessKeyIDSecretRef),
	})
	if p.Region != "" { // it becomes part of a host name
		v.CheckName(at.Child("region"), p.Region, validation.IsDNS1123Label)
	}
}

// InvalidACMEURL is the message for a URL that IsACMEURL rejects.
const InvalidACMEURL = "must be the https URL of an ACME directory"

// IsACMEURL reports whether text is a valid ACME directory URL. Plain HTTP is allowed only on loopback, for test CAs.
func IsACMEURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || u.User != nil {
		return false
	}
	address, err := netip.ParseAddr(u.Hostname())
	return u.Scheme == "https" || u.Scheme == "http" && err == nil && address.IsLoopback()
}
