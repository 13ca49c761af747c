// Package join admits hosts to the cluster. Gate creates, checks, lists and revokes tokens, and signs certificates for
// hosts that present one. Start at Gate.Join. Package joinclient is the side of the joining host.
package join

import (
	"crypto/hmac"
	"errors"
	"fmt"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/jointoken"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// errUnknownToken is the only error that a caller without the right secret gets.
var errUnknownToken = errors.New("unknown token: it may be truncated, expired, or for another cluster")

// errUsedUp rejects a token that is valid in every other respect.
var errUsedUp = errors.New("is a one-time token and has already been used")

// tokenMatches reports whether t matches the stored token, which may be nil.
func tokenMatches(t jointoken.Token, stored *object.JoinToken) bool {
	return stored != nil && hmac.Equal(t.Hash(), stored.Spec.Hash)
}

// checkToken returns why a token does not admit a host to a role, or nil if it does. Without the right secret, the
// caller only learns that the token is unknown. stored is nil if there is no such token.
func checkToken(t jointoken.Token, stored *object.JoinToken, role string, now time.Time) error {
	hint := "create a new one on a server: mainstay token create --role " + role
	if !tokenMatches(t, stored) {
		return fmt.Errorf("%w: %s", errUnknownToken, hint)
	}
	switch spec := stored.Spec; {
	case spec.Role != role:
		return fmt.Errorf("token %s is for the role %s, "+
			"but this host is joining as %s: %s", t.ID, spec.Role, role, hint)
	case spec.Revoked:
		return fmt.Errorf("token %s has been revoked: %s", t.ID, hint)
	case !now.Before(spec.Expires.Time):
		return fmt.Errorf("token %s expired at %s: %s", t.ID, spec.Expires.UTC().Format(time.RFC3339), hint)
	case isUsedUp(&spec):
		return fmt.Errorf("token %s %w: %s", t.ID, errUsedUp, hint)
	}
	return nil
}

func isUsedUp(spec *object.JoinTokenSpec) bool { return spec.Once && spec.Uses > 0 }
