package auth

import (
	"context"
	"errors"
	"time"

	"github.com/mainstay-cluster/mainstay/cluster/serviceaccount"
	"github.com/mainstay-cluster/mainstay/state"
)

// verifyServiceAccountToken returns the claims of a service account token that is valid now for one of the audiences.
func (a *Authenticator) verifyServiceAccountToken(
	ctx context.Context, token string, audiences []string,
) (*serviceaccount.Claims, error) {
	if a.AccountKeys == nil {
		return nil, serviceaccount.ErrNotServiceAccountToken
	}
	claims, err := a.AccountKeys().Verify(token, audiences, time.Now())
	if err != nil {
		return nil, err
	}
	return claims, a.Replica.CheckWithRefresh(ctx, claims.Bound.Check)
}

// authenticateServiceAccount is the TokenAuthenticator for programs in Pods.
func (a *Authenticator) authenticateServiceAccount(ctx context.Context, token string) (Identity, bool, error) {
	claims, err := a.verifyServiceAccountToken(ctx, token, serviceaccount.APIAudiences())
	if errors.Is(err, serviceaccount.ErrNotServiceAccountToken) {
		return Identity{}, false, nil
	}
	if err != nil {
		return Identity{}, false, err
	}
	return Identity{
		Name:           claims.Bound.User(),
		Groups:         claims.Bound.Groups(),
		ServiceAccount: true,
		Claims:         claims,
		Expires:        claims.Expiry.Time(),
		Revoked: func(view state.Reader) bool {
			return claims.Bound.Check(view) != nil || !a.AccountKeys().Trusts(claims.Signer)
		},
	}, true, nil
}
