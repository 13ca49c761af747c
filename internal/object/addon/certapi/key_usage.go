package certapi

import "crypto/x509"

// keyUsages and extendedKeyUsages hold the values of a Certificate's spec.usages.
var (
	keyUsages = map[string]x509.KeyUsage{
		"signing":            x509.KeyUsageDigitalSignature,
		"digital signature":  x509.KeyUsageDigitalSignature,
		"content commitment": x509.KeyUsageContentCommitment,
		"key encipherment":   x509.KeyUsageKeyEncipherment,
		"key agreement":      x509.KeyUsageKeyAgreement,
		"data encipherment":  x509.KeyUsageDataEncipherment,
		"cert sign":          x509.KeyUsageCertSign,
		"crl sign":           x509.KeyUsageCRLSign,
		"encipher only":      x509.KeyUsageEncipherOnly,
		"decipher only":      x509.KeyUsageDecipherOnly,
	}
	extendedKeyUsages = map[string]x509.ExtKeyUsage{
		"any":              x509.ExtKeyUsageAny,
		"server auth":      x509.ExtKeyUsageServerAuth,
		"client auth":      x509.ExtKeyUsageClientAuth,
		"code signing":     x509.ExtKeyUsageCodeSigning,
		"email protection": x509.ExtKeyUsageEmailProtection,
		"s/mime":           x509.ExtKeyUsageEmailProtection,
		"ipsec end system": x509.ExtKeyUsageIPSECEndSystem,
		"ipsec tunnel":     x509.ExtKeyUsageIPSECTunnel,
		"ipsec user":       x509.ExtKeyUsageIPSECUser,
		"timestamping":     x509.ExtKeyUsageTimeStamping,
		"ocsp signing":     x509.ExtKeyUsageOCSPSigning,
		"microsoft sgc":    x509.ExtKeyUsageMicrosoftServerGatedCrypto,
		"netscape sgc":     x509.ExtKeyUsageNetscapeServerGatedCrypto,
	}
)

// IsKeyUsage reports whether spec.usages may have a value.
func IsKeyUsage(name string) bool {
	_, isExtended := extendedKeyUsages[name]
	return isExtended || keyUsages[name] != 0
}

// KeyUsages returns what the certificate's key may be used for.
func (c *ManagedCertificate) KeyUsages() (usage x509.KeyUsage, extended []x509.ExtKeyUsage) {
	if len(c.Spec.Usages) == 0 {
		usage = x509.KeyUsageDigitalSignature | x509.KeyUsageKeyEncipherment
	}
	if c.Spec.IsCA {
		usage |= x509.KeyUsageCertSign
	}
	for _, name := range c.Spec.Usages {
		usage |= keyUsages[name]
		if value, ok := extendedKeyUsages[name]; ok {
			extended = append(extended, value)
		}
	}
	return usage, extended
}
