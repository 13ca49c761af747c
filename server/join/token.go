// Package join admits machines to the cluster. On the server, Gate creates, checks, lists and revokes tokens, and signs
// certificates for machines that present one. On the joining machine, Retry asks the servers. Start at Gate.Join;
// token.go describes the token.
package join

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/object"
)

// version begins every token.
const version = "mainstay1"

const (
	idBytes      = 5  // enough to be unique within a cluster
	machineBytes = 10 // enough to be unique among machines with the same node name
	secretBytes  = 20 // 160 bits cannot be guessed
)

var encoding = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// Token admits a machine to a cluster. Its text is mainstay1.<pin>.<id>.<secret>.
type Token struct {
	Pin    string // the pin of the cluster's CA
	ID     string // names the JoinToken
	secret string
}

// errMalformed never quotes the text: it may hold a secret.
var errMalformed = errors.New("this is not a join token: one looks like mainstay1.….….…, in one piece. " +
	"Make one on a server: mainstay token create --role agent, or --role server for a further server")

// Parse parses a token. Its error never quotes the text.
func Parse(text string) (Token, error) {
	parts := strings.Split(strings.TrimSpace(text), ".")
	if len(parts) != 4 || parts[0] != version || parts[1] == "" || parts[2] == "" || parts[3] == "" {
		return Token{}, errMalformed
	}
	return Token{Pin: parts[1], ID: parts[2], secret: parts[3]}, nil
}

// String returns the whole token, including the secret.
func (t Token) String() string { return strings.Join([]string{version, t.Pin, t.ID, t.secret}, ".") }

// hash returns the hash of the secret, which the store keeps.
func (t Token) hash() []byte {
	// The id is the salt, so that equal secrets would have different hashes. A fast hash is enough: slow ones protect
	// passwords that people can remember, and these are 160 random bits.
	mac := hmac.New(sha256.New, []byte(t.ID))
	mac.Write([]byte(t.secret))
	return mac.Sum(nil)
}

// newToken makes a random token.
func newToken(pin string) Token {
	random := make([]byte, idBytes+secretBytes)
	_, _ = rand.Read(random) // never fails
	return Token{
		Pin:    pin,
		ID:     encoding.EncodeToString(random[:idBytes]),
		secret: encoding.EncodeToString(random[idBytes:]),
	}
}

// NewMachine returns a random id that distinguishes a machine from others that had the same node name.
func NewMachine() string {
	random := make([]byte, machineBytes)
	_, _ = rand.Read(random) // never fails
	return encoding.EncodeToString(random)
}

// errUnknown is all that a caller learns without the secret.
var errUnknown = errors.New("the token is not known here: " +
	"perhaps it was not copied whole, was removed after its time, or is of another cluster")

// fits reports whether t matches the stored token, which may be nil.
func (t Token) fits(stored *object.JoinToken) bool {
	return stored != nil && hmac.Equal(t.hash(), stored.Spec.Hash)
}

// check returns why a token does not admit a machine to a role, or nil if it does. Without the right secret, the caller
// only learns that the token is unknown. stored is nil if there is no such token.
func check(t Token, stored *object.JoinToken, role string, now time.Time) error {
	again := "make a new one on a server: mainstay token create --role " + role
	if !t.fits(stored) {
		return fmt.Errorf("%w: %s", errUnknown, again)
	}
	switch spec := stored.Spec; {
	case spec.Role != role:
		return fmt.Errorf("token %s is for the role %s, and this machine joins as %s: %s", t.ID, spec.Role, role, again)
	case spec.Revoked:
		return fmt.Errorf("token %s has been revoked: %s", t.ID, again)
	case !now.Before(spec.Expires.Time):
		return fmt.Errorf("token %s expired at %s: %s", t.ID, spec.Expires.UTC().Format(time.RFC3339), again)
	case spec.Once && spec.Uses > 0:
		return fmt.Errorf("token %s was good for one machine, and one has joined by it: %s", t.ID, again)
	}
	return nil
}
