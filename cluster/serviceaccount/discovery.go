package serviceaccount

import (
	"crypto"
	"crypto/ecdsa"
	"encoding/base64"

	"github.com/go-jose/go-jose/v4"
)

// KeysPath is where the API serves the keys that verify tokens.
const KeysPath = "/openid/v1/jwks"

// Configuration returns the issuer's OpenID Provider Metadata. As in Kubernetes, it has only what verifiers need.
func Configuration() map[string]any {
	return map[string]any{
		"issuer":                                Issuer,
		"jwks_uri":                              Issuer + KeysPath,
		"response_types_supported":              []string{"id_token"},
		"subject_types_supported":               []string{"public"},
		"id_token_signing_alg_values_supported": []jose.SignatureAlgorithm{jose.ES256},
	}
}

// Public returns the public keys that verify tokens.
func (k Keys) Public() jose.JSONWebKeySet {
	set := jose.JSONWebKeySet{Keys: []jose.JSONWebKey{}}
	for _, key := range k.Trusted {
		public := jose.JSONWebKey{
			Key:       key,
			KeyID:     keyID(key),
			Algorithm: string(jose.ES256),
			Use:       "sig",
		}
		set.Keys = append(set.Keys, public)
	}
	return set
}

// keyID returns a key's thumbprint (RFC 7638), which is the same on every server.
func keyID(key *ecdsa.PublicKey) string {
	sum, _ := (&jose.JSONWebKey{Key: key}).Thumbprint(crypto.SHA256) // it fails only for curves that cannot sign a JWT
	return base64.RawURLEncoding.EncodeToString(sum)
}
