package sealed

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

const (
	// KeyLabel marks the Secrets that hold the controller's keys. Like the controller, we use only the active ones.
	KeyLabel  = Definition + "/sealed-secrets-key"
	activeKey = "active"

	// The controller's keys have 4096 bits by default. The cost of decrypting grows with the cube of the size.
	minKeyBits = 1024
	maxKeyBits = 8192
)

// IsKey reports whether an object is one of the controller's keys.
func IsKey(obj object.Object) bool {
	secret, ok := obj.(*corev1.Secret)
	return ok && secret.Labels[KeyLabel] == activeKey
}

// TrimKey removes the fields that `kubectl get` adds to a key's manifest, so that the backup that the controller's
// manual recommends is valid as it is. Other manifests are returned unchanged.
func TrimKey(v *yamltree.Value) *yamltree.Value {
	meta := v.Get("metadata")
	if yamltree.StringOf(v.Get("kind")) != "Secret" || meta.Get("labels").Get(KeyLabel) == nil {
		return v
	}
	return v.With("metadata", meta.WithoutKeys(serverFields...))
}

// parseKey returns nil unless text is an RSA key of a supported size.
func parseKey(text []byte) *rsa.PrivateKey {
	block, _ := pem.Decode(text)
	if block == nil || len(block.Bytes) > maxKeyBits { // a key takes about 0.6 bytes for each bit
		return nil
	}
	key, err := x509.ParsePKCS1PrivateKey(block.Bytes)
	if err != nil {
		parsed, _ := x509.ParsePKCS8PrivateKey(block.Bytes) // what openssl writes, for users who bring their own key
		key, _ = parsed.(*rsa.PrivateKey)
	}
	if key == nil || key.N.BitLen() < minKeyBits || key.N.BitLen() > maxKeyBits {
		return nil
	}
	return key
}

// split returns the parts of a ciphertext. Its format is a two-byte length, an AES key encrypted with RSA-OAEP, and the
// value encrypted with AES-GCM.
func split(ciphertext []byte) (wrappedKey, value []byte, ok bool) {
	const lengthBytes, tagBytes = 2, 16
	if len(ciphertext) < lengthBytes {
		return nil, nil, false
	}
	length, rest := int(binary.BigEndian.Uint16(ciphertext)), ciphertext[lengthBytes:]
	if length < minKeyBits/8 || length > maxKeyBits/8 || len(rest) < length+tagBytes {
		return nil, nil, false
	}
	return rest[:length], rest[length:], true
}

func decrypt(key *rsa.PrivateKey, ciphertext []byte, scope string) (plain []byte, ok bool) {
	wrappedKey, value, _ := split(ciphertext)
	if len(wrappedKey) != key.Size() {
		return nil, false
	}
	sessionKey, err := rsa.DecryptOAEP(sha256.New(), nil, key, wrappedKey, []byte(scope))
	if err != nil {
		return nil, false
	}
	block, err := aes.NewCipher(sessionKey)
	if err != nil {
		return nil, false
	}
	aead, err := cipher.NewGCM(block)
	if err != nil {
		return nil, false
	}
	plain, err = aead.Open(nil, make([]byte, aead.NonceSize()), value, nil) // the session key is used only once
	return plain, err == nil
}
