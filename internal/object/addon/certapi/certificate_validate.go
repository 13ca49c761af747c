package certapi

import (
	"cmp"
	"net/mail"
	"net/netip"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"time"

	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/object/addon"
)

// The limits of cert-manager.
const (
	maxCommonName  = 64 // bytes
	minDuration    = time.Hour
	minRenewBefore = 5 * time.Minute
)

// keySizes lists the sizes of each algorithm. 0 is the default.
var keySizes = map[string][]int32{
	KeyRSA:   {0, 2048, 3072, 4096, 8192},
	KeyECDSA: {0, 256, 384, 521},
}

func validateManagedCertificate(base *addon.Validator, obj addon.Object) {
	c := obj.(*ManagedCertificate)
	v, at, spec := validator{base}, field.NewPath("spec"), &c.Spec
	v.CheckName(at.Child("secretName"), spec.SecretName, validation.IsDNS1123Subdomain)
	v.CheckName(at.Child("issuerRef", "name"), spec.IssuerRef.Name, validation.IsDNS1123Subdomain)
	template, templateAt := &spec.SecretTemplate, at.Child("secretTemplate")
	v.Add(v.ReservedKeys(templateAt, template.Labels, template.Annotations)...)
	v.Add(metavalidation.ValidateLabels(template.Labels, templateAt.Child("labels"))...)
	v.Add(apivalidation.ValidateAnnotations(template.Annotations, templateAt.Child("annotations"))...)
	v.checkCertificateNames(at, spec)
	v.checkLifetime(at, spec)
	sizes := keySizes[cmp.Or(spec.PrivateKey.Algorithm, KeyRSA)]
	if size := spec.PrivateKey.Size; sizes != nil && !slices.Contains(sizes, size) {
		const text = "must be 2048, 3072, 4096 or 8192 for RSA, and 256, 384 or 521 for ECDSA"
		v.Add(field.Invalid(at.Child("privateKey", "size"), size, text))
	}
	for i, usage := range spec.Usages {
		if !IsKeyUsage(usage) {
			const text = `must be a key usage, such as "digital signature", "server auth" or "client auth"`
			v.Add(field.Invalid(at.Child("usages").Index(i), usage, text))
		}
	}
}

func (v validator) checkCertificateNames(at *field.Path, spec *ManagedCertificateSpec) {
	alternatives := len(spec.DNSNames) + len(spec.IPAddresses) + len(spec.URIs) + len(spec.EmailAddresses)
	if alternatives == 0 && spec.CommonName == "" && reflect.ValueOf(spec.Subject).IsZero() {
		v.Add(field.Required(at.Child("dnsNames"), "set dnsNames, commonName, ipAddresses, uris or emailAddresses"))
	}
	if len(spec.CommonName) > maxCommonName {
		v.Add(field.TooLong(at.Child("commonName"), "", maxCommonName))
	}
	v.checkEach(at.Child("dnsNames"), spec.DNSNames, "must be a host name, or *. and a host name", isCertificateHost)
	v.checkEach(at.Child("ipAddresses"), spec.IPAddresses, "must be an IP address", func(text string) bool {
		_, err := netip.ParseAddr(text)
		return err == nil
	})
	v.checkEach(at.Child("uris"), spec.URIs, "must be a URI with a scheme", func(text string) bool {
		u, err := url.Parse(text)
		return err == nil && u.IsAbs()
	})
	v.checkEach(at.Child("emailAddresses"), spec.EmailAddresses, InvalidEmail, IsEmailAddress)
}

func (v validator) checkEach(at *field.Path, list []string, rule string, isValid func(string) bool) {
	if !v.Fits(at, len(list)) {
		return
	}
	for i, item := range list {
		if !isValid(item) {
			v.Add(field.Invalid(at.Index(i), item, rule))
		}
	}
}

// isCertificateHost allows underscores and capitals, which private CAs sign.
func isCertificateHost(name string) bool {
	name = strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(name, "*.")), "_", "x")
	return len(validation.IsDNS1123Subdomain(name)) == 0
}

// InvalidEmail is the message for an address that IsEmailAddress rejects.
const InvalidEmail = "must be a plain email address, such as ops@example.com"

// IsEmailAddress reports whether text is an address without a display name.
func IsEmailAddress(text string) bool {
	parsed, err := mail.ParseAddress(text)
	return err == nil && parsed.Address == text
}

func (v validator) checkLifetime(at *field.Path, spec *ManagedCertificateSpec) {
	duration := DefaultCertificateDuration
	if spec.Duration != nil {
		duration = spec.Duration.Duration
	}
	if duration < minDuration {
		v.Add(field.Invalid(at.Child("duration"), duration.String(), "must be at least 1h"))
	}
	if d := spec.RenewBefore; d != nil && (d.Duration < minRenewBefore || d.Duration >= duration) {
		const text = "must be at least 5m, and less than duration"
		v.Add(field.Invalid(at.Child("renewBefore"), d.Duration.String(), text))
	}
	switch percent := spec.RenewBeforePercentage; {
	case percent == nil:
	case spec.RenewBefore != nil:
		v.Add(field.Forbidden(at.Child("renewBeforePercentage"), "cannot be combined with renewBefore: remove one"))
	case *percent < 1 || *percent > 99:
		v.Add(field.Invalid(at.Child("renewBeforePercentage"), *percent, "must be between 1 and 99"))
	}
}
