package loadtest

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/sops"
)

// NewKey returns a new age key.
func NewKey(t testing.TB) *agekey.Key {
	t.Helper()
	key, _, err := agekey.Generate()
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// SecretValues is the usual encrypted_regex for manifests.
const SecretValues = "^(data|stringData)$"

// Encrypt returns a SOPS file, in the format that name implies. It encrypts the values below the keys that match
// regex, or all values if regex is "".
func Encrypt(t testing.TB, key *agekey.Key, name, regex, text string) string {
	t.Helper()
	file, err := sops.Encrypt(sops.FormatOf(name), []byte(text), key.Recipients(), sops.Rules{EncryptedRegex: regex})
	if err != nil {
		t.Fatal(err)
	}
	return string(file)
}
