package pki

import "crypto/ecdsa"

// TokenKeys are the keys for service account tokens, all from one generation of the CA. The CA's own key signs tokens,
// so every server has the key, and it is rotated with the CA. A token cannot be mistaken for a certificate: it is text,
// not DER.
type TokenKeys struct {
	Signer        *ecdsa.PrivateKey
	Trusted       []*ecdsa.PublicKey // Signer's public key and, during a rotation, the previous CA's
	CA            []byte             // see CA.TrustPEM
	CAFingerprint string             // see CA.BundleHash
}

// TokenKeys returns the current keys for service account tokens.
func (ca *CA) TokenKeys() TokenKeys {
	gen := ca.current.Load()
	keys := TokenKeys{Signer: gen.key, CA: gen.trustPEM(), CAFingerprint: gen.bundleHash}
	for _, cert := range gen.trusted() {
		if key, ok := cert.PublicKey.(*ecdsa.PublicKey); ok {
			keys.Trusted = append(keys.Trusted, key)
		}
	}
	return keys
}
