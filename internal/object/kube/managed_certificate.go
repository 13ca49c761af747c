package kube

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

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// The limits of cert-manager.
const (
	maxCommonName  = 64 // bytes
	minDuration    = time.Hour
	minRenewBefore = 5 * time.Minute
)

// keySizes lists the sizes of each algorithm. 0 is the default.
var keySizes = map[string][]int32{
	object.KeyRSA:   {0, 2048, 3072, 4096, 8192},
	object.KeyECDSA: {0, 256, 384, 521},
}

var (
	managedCertificateValidators = validators{create: onCreate(validateManagedCertificate)}

	managedCertificatePrinter = newPrinter(managedCertificateCells,
		nameColumn,
		stringColumn("Ready", "Whether its Secret holds a valid certificate that matches it."),
		stringColumn("Secret", "The name of its Secret."),
		wide(stringColumn("Issuer", "The name of its issuer.")),
		wide(stringColumn("Status", "The details of its state.")),
		ageColumn)
)

func managedCertificateCells(c *object.ManagedCertificate) []any {
	return []any{
		c.Name,
		conditionCell(c.Status.Conditions, object.ConditionReady),
		c.Spec.SecretName,
		c.Spec.IssuerRef.Name,
		cmp.Or(c.Issuing().Message, c.Ready().Message),
		age(c.CreationTimestamp),
	}
}

func validateManagedCertificate(c *object.ManagedCertificate) field.ErrorList {
	v, at, spec := newExternalValidator(c), field.NewPath("spec"), &c.Spec
	v.checkName(at.Child("secretName"), spec.SecretName, validation.IsDNS1123Subdomain)
	v.checkName(at.Child("issuerRef", "name"), spec.IssuerRef.Name, validation.IsDNS1123Subdomain)
	template, templateAt := &spec.SecretTemplate, at.Child("secretTemplate")
	v.add(validateReservedKeys(templateAt, template.Labels, template.Annotations)...)
	v.add(metavalidation.ValidateLabels(template.Labels, templateAt.Child("labels"))...)
	v.add(apivalidation.ValidateAnnotations(template.Annotations, templateAt.Child("annotations"))...)
	v.checkCertificateNames(at, spec)
	v.checkLifetime(at, spec)
	sizes := keySizes[cmp.Or(spec.PrivateKey.Algorithm, object.KeyRSA)]
	if size := spec.PrivateKey.Size; sizes != nil && !slices.Contains(sizes, size) {
		const text = "must be 2048, 3072, 4096 or 8192 for RSA, and 256, 384 or 521 for ECDSA"
		v.add(field.Invalid(at.Child("privateKey", "size"), size, text))
	}
	for i, usage := range spec.Usages {
		if !object.IsKeyUsage(usage) {
			const text = `must be a key usage, such as "digital signature", "server auth" or "client auth"`
			v.add(field.Invalid(at.Child("usages").Index(i), usage, text))
		}
	}
	return v.errs
}

func (v *externalValidator) checkCertificateNames(at *field.Path, spec *object.ManagedCertificateSpec) {
	alternatives := len(spec.DNSNames) + len(spec.IPAddresses) + len(spec.URIs) + len(spec.EmailAddresses)
	if alternatives == 0 && spec.CommonName == "" && reflect.ValueOf(spec.Subject).IsZero() {
		v.add(field.Required(at.Child("dnsNames"), "set dnsNames, commonName, ipAddresses, uris or emailAddresses"))
	}
	if len(spec.CommonName) > maxCommonName {
		v.add(field.TooLong(at.Child("commonName"), "", maxCommonName))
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
	v.checkEach(at.Child("emailAddresses"), spec.EmailAddresses, invalidEmail, isEmailAddress)
}

func (v *externalValidator) checkEach(at *field.Path, list []string, rule string, isValid func(string) bool) {
	if !v.fits(at, len(list)) {
		return
	}
	for i, item := range list {
		if !isValid(item) {
			v.add(field.Invalid(at.Index(i), item, rule))
		}
	}
}

// isCertificateHost allows underscores and capitals, which private CAs sign.
func isCertificateHost(name string) bool {
	name = strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(name, "*.")), "_", "x")
	return len(validation.IsDNS1123Subdomain(name)) == 0
}

const invalidEmail = "must be a plain email address, such as ops@example.com"

func isEmailAddress(text string) bool {
	parsed, err := mail.ParseAddress(text)
	return err == nil && parsed.Address == text
}

func (v *externalValidator) checkLifetime(at *field.Path, spec *object.ManagedCertificateSpec) {
	duration := object.DefaultCertificateDuration
	if spec.Duration != nil {
		duration = spec.Duration.Duration
	}
	if duration < minDuration {
		v.add(field.Invalid(at.Child("duration"), duration.String(), "must be at least 1h"))
	}
	if d := spec.RenewBefore; d != nil && (d.Duration < minRenewBefore || d.Duration >= duration) {
		const text = "must be at least 5m, and less than duration"
		v.add(field.Invalid(at.Child("renewBefore"), d.Duration.String(), text))
	}
	switch percent := spec.RenewBeforePercentage; {
	case percent == nil:
	case spec.RenewBefore != nil:
		v.add(field.Forbidden(at.Child("renewBeforePercentage"), "cannot be combined with renewBefore: remove one"))
	case *percent < 1 || *percent > 99:
		v.add(field.Invalid(at.Child("renewBeforePercentage"), *percent, "must be between 1 and 99"))
	}
}
