// Package agekey holds the one key that users manage: a file of age identities. It decrypts the repository's encrypted
// files, a server's data directory and saved snapshots. The package never runs a plugin or asks for a passphrase. Start
// at Load.
package agekey

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"filippo.io/age"
	"filippo.io/age/armor"
)

const (
	// Credential is the name of the systemd credential that holds the key.
	Credential = "mainstay.key"
	// maxFileBytes is far more than a file of identities needs. It catches a wrong path, such as that of a device.
	maxFileBytes = 1 << 20
)

// Key is one or more age identities. A nil Key is valid, and has none. A Key is immutable, and prints only its
// recipients.
type Key struct {
	identities []identity
}

type identity struct {
	age.Identity
	recipient string
}

// Generate returns a new key, and the line of an identity file that holds it.
func Generate() (key *Key, secret string, err error) {
	//lint:ignore SA1019 Older versions of sops and age cannot use a post-quantum key.
	id, err := age.GenerateX25519Identity()
	if err != nil {
		return nil, "", fmt.Errorf("generate a key: %w", err)
	}
	return &Key{identities: []identity{{id, id.Recipient().String()}}}, id.String(), nil
}

// Load reads the key from path or, if path is "", from the systemd credential. It returns nil if neither is set.
func Load(path string) (*Key, error) {
	if path == "" {
		dir := os.Getenv("CREDENTIALS_DIRECTORY")
		path = filepath.Join(dir, Credential)
		if _, err := os.Stat(path); dir == "" || errors.Is(err, os.ErrNotExist) {
			return nil, nil
		}
	}
	if strings.Contains(path, secretPrefix) { // the error below would repeat the key
		return nil, errors.New("--key-file needs the path of a file, not the key itself")
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read the key: %w", err)
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, maxFileBytes))
	if err != nil {
		return nil, fmt.Errorf("read the key: %w", err)
	}
	key, err := Parse(text)
	if err != nil {
		return nil, fmt.Errorf("key file %s: %w", path, err)
	}
	return key, nil
}

const secretPrefix = "AGE-SECRET-KEY-"

// Parse parses an age identity file. Its errors never repeat the text.
func Parse(text []byte) (*Key, error) {
	key := &Key{}
	for i, line := range strings.Split(strings.TrimPrefix(string(text), "\ufeff"), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		id, err := parseIdentity(line)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
		if !key.Has(id.recipient) {
			key.identities = append(key.identities, id)
		}
	}
	if len(key.identities) == 0 {
		return nil, errors.New("no age identity found: create one with `mainstay key create`")
	}
	return key, nil
}

func parseIdentity(line string) (identity, error) {
	if id, err := age.ParseX25519Identity(line); err == nil {
		return identity{id, id.Recipient().String()}, nil
	}
	if id, err := age.ParseHybridIdentity(line); err == nil {
		return identity{id, id.Recipient().String()}, nil
	}
	switch {
	case strings.HasPrefix(line, secretPrefix):
		return identity{}, errors.New("the identity is damaged: check that it was copied completely")
	case strings.HasPrefix(line, "age1"):
		return identity{}, errors.New("this is a public key: use the line that begins with " + secretPrefix)
	case strings.HasPrefix(line, "AGE-PLUGIN-"):
		return identity{}, errors.New("age plugins are not supported: create a key with `mainstay key create`")
	case strings.HasPrefix(line, "age-encryption.org/"), strings.HasPrefix(line, "-----BEGIN AGE"):
		return identity{}, errors.New("the file is encrypted: decrypt it with `age -d`")
	}
	return identity{}, errors.New("not an age identity, which begins with " + secretPrefix)
}

// Recipients returns the public keys, in the order of the file.
func (k *Key) Recipients() []string {
	if k == nil {
		return nil
	}
	recipients := make([]string, len(k.identities))
	for i, id := range k.identities {
		recipients[i] = id.recipient
	}
	return recipients
}

// Has reports whether the key can decrypt what is encrypted for recipient.
func (k *Key) Has(recipient string) bool { return slices.Contains(k.Recipients(), recipient) }

// Format implements fmt.Formatter, so that no verb prints an identity.
func (k *Key) Format(f fmt.State, _ rune) { fmt.Fprint(f, strings.Join(k.Recipients(), ", ")) }

// ErrWrongKey means that none of a key's identities can decrypt the data.
var ErrWrongKey = errors.New("encrypted with another key")

func (k *Key) ageIdentities() []age.Identity {
	identities := make([]age.Identity, len(k.identities))
	for i, id := range k.identities {
		identities[i] = id.Identity
	}
	return identities
}

// Unwrap returns the value that Wrap has encrypted. k must not be nil.
func (k *Key) Unwrap(armored string) ([]byte, error) {
	plain, err := age.Decrypt(armor.NewReader(strings.NewReader(armored)), k.ageIdentities()...)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(plain)
}
