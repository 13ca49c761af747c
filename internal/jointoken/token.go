// Package jointoken defines the tokens with which hosts join a cluster, and Git clients authenticate.
package jointoken

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"strings"
)

// tokenPrefix is the first part of every token.
const tokenPrefix = "mainstay1"

const (
	idBytes      = 5  // enough to be unique within a cluster
	machineBytes = 10 // enough to be unique among hosts with the same node name
	secretBytes  = 20 // 160 bits cannot be guessed
)

var encoding = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// Token admits a host to a cluster. Its text is mainstay1.<pin>.<id>.<secret>.
type Token struct {
	Pin    string // the pin of the cluster's CA
	ID     string // names the JoinToken
	secret string
}

// errMalformed does not quote the rejected text, which may contain a secret.
var errMalformed = errors.New("this is not a join token: expected mainstay1.….….… without line breaks. " +
	"Create one on a server: mainstay token create --role agent, or --role server for an additional server")

// Parse parses a token. Its error never quotes the text.
func Parse(text string) (Token, error) {
	parts := strings.Split(strings.TrimSpace(text), ".")
	if len(parts) != 4 || parts[0] != tokenPrefix || parts[1] == "" || parts[2] == "" || parts[3] == "" {
		return Token{}, errMalformed
	}
	return Token{Pin: parts[1], ID: parts[2], secret: parts[3]}, nil
}

// String returns the whole token, including the secret.
func (t Token) String() string {
	return strings.Join([]string{tokenPrefix, t.Pin, t.ID, t.secret}, ".")
}

// Hash returns the hash of the secret. The store keeps only this hash.
func (t Token) Hash() []byte {
	// The id is the salt, so that equal secrets would have different hashes. A fast hash is enough. Slow hashes protect
	// passwords that people can remember, but a secret is 160 random bits.
	mac := hmac.New(sha256.New, []byte(t.ID))
	mac.Write([]byte(t.secret))
	return mac.Sum(nil)
}

// New creates a random token.
func New(pin string) Token { return Token{Pin: pin, ID: random(idBytes), secret: random(secretBytes)} }

// random returns n random bytes as text.
func random(n int) string {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return encoding.EncodeToString(b)
}

// HasWellFormedID reports whether the ID has the length that New gives it.
func (t Token) HasWellFormedID() bool { return len(t.ID) == encoding.EncodedLen(idBytes) }

// MachineID returns the id of the host that asks to join under a node name, with a certificate signing request for a
// new key. A host that repeats its request gets the same id.
func MachineID(node, request string) string {
	sum := sha256.Sum256([]byte(node + "\n" + request))
	return encoding.EncodeToString(sum[:machineBytes])
}

// NewMachineID returns a random id that distinguishes a host from others that had the same node name.
func NewMachineID() string { return random(machineBytes) }
