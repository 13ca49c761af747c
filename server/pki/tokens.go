package pki

import "crypto/ecdsa"

// TokenKeys are the keys for service account tokens, all of one generation of the CA. The CA's own key signs tokens, so
// every server has it and it is rotated with the CA. A token cannot pass for a certificate: it is text, not DER.
type TokenKeys struct {
	Signer  *ecdsa.PrivateKey
	Trusted []*ecdsa.PublicKey // of Signer and, during a rotation, of the former CA
	CA      []byte             // as TrustPEM
	Mark    string             // as Mark
}

// TokenKeys returns the current keys for service account tokens.
func (a *Authority) TokenKeys() TokenKeys {
	now := a.now.Load()
	keys := TokenKeys{Signer: now.key, CA: now.trustPEM()}
	keys.Mark = markOf(keys.CA)
	for _, cert := range now.trusted() {
		if key, ok := cert.PublicKey.(*ecdsa.PublicKey); ok {
			keys.Trusted = append(keys.Trusted, key)
		}
	}
	return keys
}
