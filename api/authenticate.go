package api

import (
	"context"
	"net/http"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/state"
)

// TokenAuthenticator returns the owner of a bearer token. ok is false for a token of another authenticator. An error
// ends the search and is shown to the client, so it must not contain the token. It is answered with 401 unless it is a
// StatusError. With an error, id.Name is the owner for the audit log if the token is genuine, and otherwise "".
type TokenAuthenticator func(ctx context.Context, token string) (id Identity, ok bool, err error)

// endedCredentials is the refusal of credentials that may once have been valid.
type endedCredentials struct {
	*apierrors.StatusError
	owner string // "" if unknown
}

// authenticate returns the caller of a request: the owner of its client certificate, or else of its bearer token.
func (a *API) authenticate(r *http.Request) (Identity, error) {
	if id, ok := passed(r); ok && id.Name != "" {
		return id, nil
	}
	if id, ok := identify(r); ok {
		return a.checkCertificate(r, id)
	}
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if token = strings.TrimSpace(token); token == "" || !strings.EqualFold(scheme, "Bearer") {
		return Identity{}, noCredentials()
	}
	return a.authenticateToken(r.Context(), token)
}

// checkCertificate adds to id what ends its certificate, and refuses a revoked one.
func (a *API) checkCertificate(r *http.Request, id Identity) (Identity, error) {
	leaf := r.TLS.VerifiedChains[0][0]
	id.Expires = leaf.NotAfter
	if a.Revoked == nil {
		return id, nil
	}
	id.Revoked = func(view state.Reader) bool { return a.Revoked(view, leaf) }
	if id.Revoked(a.Store.View()) {
		refused := apierrors.NewUnauthorized("the certificate of " + id.Name + " has been revoked")
		return Identity{}, endedCredentials{refused, id.Name}
	}
	return id, nil
}

// authenticateToken returns the owner of a bearer token. A token never makes its owner a server or a node.
func (a *API) authenticateToken(ctx context.Context, token string) (Identity, error) {
	for _, authenticator := range append([]TokenAuthenticator{a.authenticateAccount}, a.Tokens...) {
		id, ok, err := authenticator(ctx, token)
		_, hasStatus := err.(apierrors.APIStatus)
		switch {
		case hasStatus:
			return Identity{}, err
		case err != nil:
			return Identity{}, endedCredentials{apierrors.NewUnauthorized(err.Error()), id.Name}
		case ok && id.isMachine():
			return Identity{}, apierrors.NewUnauthorized("a token cannot have the group of servers or nodes")
		case ok && id.Name != "":
			return id, nil
		}
	}
	return Identity{}, noCredentials()
}

func noCredentials() error {
	return apierrors.NewUnauthorized("credentials are missing or not valid: " +
		"use the kubeconfig that the server wrote into its data directory")
}

type callerKey struct{}

// withCaller returns r with id as its authenticated caller.
func withCaller(r *http.Request, id Identity) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), callerKey{}, id))
}

// callerOf returns the caller that the router has authenticated. Before that it returns an Identity without rights.
func callerOf(r *http.Request) Identity {
	id, _ := r.Context().Value(callerKey{}).(Identity)
	return id
}
