package oidc

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	gooidc "github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/webui"
	"github.com/mainstay-cluster/mainstay/internal/redact"
)

const (
	// exchangeTimeout limits the exchange of a code for an ID token, including the wait for a turn.
	exchangeTimeout = 10 * time.Second
	// maxExchanges limits the concurrent requests to the issuer's token endpoint, which anybody can cause.
	maxExchanges = 16
)

// errUnreachable has no details, because the user is not authenticated. They are logged.
var errUnreachable = apierrors.NewServiceUnavailable("this server cannot reach the identity provider: " +
	"the server's log says why. Until that is fixed, sign in with `mainstay open`")

// Issuer returns the issuer's URL.
func (a *Authenticator) Issuer() string { return a.cfg.Issuer }

// BeginSignIn returns the URL at which the user signs in, with the authorization code flow and PKCE. Errors are
// StatusErrors that anybody may read.
func (a *Authenticator) BeginSignIn(ctx context.Context, attempt webui.Attempt) (string, error) {
	client, err := a.oauthClient(ctx, attempt)
	if err != nil {
		return "", err
	}
	challenge := oauth2.S256ChallengeOption(attempt.Verifier)
	return client.AuthCodeURL(attempt.State, gooidc.Nonce(attempt.Nonce), challenge), nil
}

// FinishSignIn returns the user whom the issuer has sent back with this response. The caller must have checked its
// state. Errors are StatusErrors that anybody may read.
func (a *Authenticator) FinishSignIn(
	ctx context.Context, attempt webui.Attempt, response url.Values,
) (auth.Identity, error) {
	switch {
	case response.Has("iss") && response.Get("iss") != a.cfg.Issuer: // RFC 9207
		return auth.Identity{}, apierrors.NewUnauthorized("the response is from another identity provider: try again")
	case response.Has("error"):
		return auth.Identity{}, refusal(response.Get("error"), response.Get("error_description"))
	case response.Get("code") == "":
		return auth.Identity{}, apierrors.NewUnauthorized("the identity provider sent no code: try again")
	}
	token, err := a.exchange(ctx, attempt, response.Get("code"))
	if err != nil {
		return auth.Identity{}, err
	}
	return a.verifySignIn(ctx, attempt, token)
}

// oauthClient returns the settings for an attempt, without the client secret.
func (a *Authenticator) oauthClient(ctx context.Context, attempt webui.Attempt) (*oauth2.Config, error) {
	if _, err := a.keys.matching(ctx, ""); err != nil { // the discovery document is fetched with the keys
		return nil, errUnreachable
	}
	d := a.discovered.Load()
	if !strings.HasPrefix(d.AuthURL, "https://") || !strings.HasPrefix(d.TokenURL, "https://") {
		return nil, apierrors.NewServiceUnavailable("the identity provider does not support signing in with a " +
			"browser: its discovery document needs an HTTPS authorization_endpoint and token_endpoint")
	}
	return &oauth2.Config{
		ClientID:    a.cfg.ClientID,
		Endpoint:    oauth2.Endpoint{AuthURL: d.AuthURL, TokenURL: d.TokenURL, AuthStyle: a.cfg.authStyle(d)},
		RedirectURL: attempt.RedirectURI,
		Scopes:      a.cfg.scopes(d),
	}, nil
}

// authStyle returns how the client identifies itself. Package oauth2 would try both ways, but a code works only once.
func (c Config) authStyle(d *discovery) oauth2.AuthStyle {
	supportsBasic := len(d.AuthMethods) == 0 || slices.Contains(d.AuthMethods, "client_secret_basic")
	if c.ClientSecretFile != "" && supportsBasic {
		return oauth2.AuthStyleInHeader
	}
	return oauth2.AuthStyleInParams
}

// scopes returns the scopes to ask for. Dex sends groups only with the scope "groups", but Keycloak and Google reject
// a scope that they do not list.
func (c Config) scopes(d *discovery) []string {
	wanted := strings.Fields(strings.ReplaceAll(c.Scopes, ",", " "))
	if len(wanted) == 0 {
		wanted = []string{"email", "profile"}
		if len(d.Scopes) > 0 {
			if c.GroupsClaim != "" {
				wanted = append(wanted, "groups")
			}
			wanted = slices.DeleteFunc(wanted, func(scope string) bool { return !slices.Contains(d.Scopes, scope) })
		}
	}
	wanted = slices.DeleteFunc(wanted, func(scope string) bool { return scope == gooidc.ScopeOpenID })
	return append([]string{gooidc.ScopeOpenID}, wanted...)
}

// exchange returns the ID token for a code.
func (a *Authenticator) exchange(ctx context.Context, attempt webui.Attempt, code string) (string, error) {
	client, err := a.oauthClient(ctx, attempt)
	if err != nil {
		return "", err
	}
	if client.ClientSecret, err = a.cfg.clientSecret(); err != nil {
		a.logFailedExchange(err)
		return "", apierrors.NewServiceUnavailable("this server cannot read --oidc-client-secret-file: see its log")
	}
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	select {
	case a.exchanges <- struct{}{}:
		defer func() { <-a.exchanges }()
	case <-ctx.Done():
		return "", apierrors.NewServiceUnavailable("too many users are signing in: try again")
	}
	token, err := client.Exchange(gooidc.ClientContext(ctx, a.client), code, oauth2.VerifierOption(attempt.Verifier))
	if err != nil {
		return "", a.exchangeError(err, client.ClientSecret)
	}
	idToken, _ := token.Extra("id_token").(string)
	return idToken, nil
}

// exchangeError returns what the user may know about a failed exchange. The issuer may have quoted the client secret.
func (a *Authenticator) exchangeError(err error, secret string) error {
	var refused *oauth2.RetrieveError
	if !errors.As(err, &refused) {
		a.logFailedExchange(err)
		return errUnreachable
	}
	if refused.ErrorCode == "" {
		a.logFailedExchange(errors.New("the token endpoint responded with " + refused.Response.Status))
		return errUnreachable
	}
	return refusal(refused.ErrorCode, redact.Values(refused.ErrorDescription, secret))
}

func (a *Authenticator) logFailedExchange(err error) {
	a.logFailure.Do(func() {
		a.log.Warn("cannot get an ID token from the OIDC issuer", "err", fmt.Sprintf("%.*s", maxLoggedErrorLength, err))
	})
}

// verifySignIn returns the owner of the ID token that an attempt has produced. See OpenID Connect Core, 3.1.3.7.
func (a *Authenticator) verifySignIn(ctx context.Context, attempt webui.Attempt, token string) (auth.Identity, error) {
	signed, ok := a.parse(token)
	if !ok {
		return auth.Identity{}, invalidToken(errors.New("it is missing, encrypted, from another issuer, " +
			"or not signed with an RSA, ECDSA or Ed25519 key"))
	}
	keys, err := a.keys.matching(ctx, signed.Headers[0].KeyID)
	if err != nil {
		return auth.Identity{}, errUnreachable
	}
	id, claims, err := a.verify(ctx, token, keys)
	party, hasParty := claims["azp"]
	switch {
	case err != nil:
		return auth.Identity{}, invalidToken(err)
	case claims["nonce"] != attempt.Nonce:
		return auth.Identity{}, invalidToken(errors.New("its nonce belongs to another sign-in"))
	case hasParty && party != a.cfg.ClientID:
		return auth.Identity{}, invalidToken(errors.New("it was issued to another client"))
	}
	return id, nil
}
