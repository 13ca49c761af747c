// Package clusterkey reads and writes the cluster key: random bytes from which a cluster derives passwords. The key is
// an ordinary SOPS file in the repository, so it survives a rebuild and a change of the age key. Only clients create
// one. Start at Read and Key.Derive.
package clusterkey

import (
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"

	"github.com/mainstay-cluster/mainstay/internal/sops"
)

const (
	keyBytes         = 32
	fingerprintBytes = 16
)

// Key is a decrypted cluster key. It prints only its fingerprint.
type Key struct{ secret []byte }

// content is the plaintext of the file.
type content struct {
	Fingerprint string `json:"fingerprint"`
	Key         string `json:"key"` // hexadecimal; the only encrypted field
}

// Generate returns the file of a new cluster key, encrypted for the age recipients.
func Generate(recipients []string) ([]byte, error) {
	key := &Key{make([]byte, keyBytes)}
	rand.Read(key.secret)
	return key.encrypt(recipients)
}

func (k *Key) encrypt(recipients []string) ([]byte, error) {
	plain, err := json.MarshalIndent(content{k.Fingerprint(), hex.EncodeToString(k.secret)}, "", "  ")
	if err != nil {
		return nil, err
	}
	return sops.Encrypt(sops.JSON, plain, recipients, sops.Rules{EncryptedRegex: "^key$"})
}

// Derive returns 32 bytes for one purpose, such as "backup", and one destination, such as a claim's namespace and name.
// The result must never change, because databases and backups keep their first password.
func (k *Key) Derive(purpose string, destination ...string) []byte {
	info := ""
	for _, part := range append([]string{"mainstay.dev/v1", purpose}, destination...) {
		info += fmt.Sprintf("%d:%s,", len(part), part) // the length prefixes make the encoding unambiguous
	}
	derived, err := hkdf.Key(sha256.New, k.secret, nil, info, keyBytes)
	if err != nil {
		panic("HKDF supports keys of this length: " + err.Error())
	}
	return derived
}

// Fingerprint identifies the key, and reveals nothing about it.
func (k *Key) Fingerprint() string {
	return hex.EncodeToString(k.Derive("fingerprint")[:fingerprintBytes])
}

// Format implements fmt.Formatter, so that no verb prints the key.
func (k *Key) Format(f fmt.State, _ rune) { fmt.Fprint(f, k.Fingerprint()) }
