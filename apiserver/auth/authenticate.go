package auth

import (
	"context"
	"crypto/x509"
	"net/http"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/apiserver/replica"
	"github.com/mainstay-cluster/mainstay/cluster/serviceaccount"
	"github.com/mainstay-cluster/mainstay/state"
)

// Authenticator identifies callers. Store and Replica are required. Safe for concurrent use.
type Authenticator struct {
	Store   *state.Store
	Replica *replica.Replica
	// AccountKeys returns the keys that verify the tokens of service accounts. If nil, service account tokens are
	// rejected.
	AccountKeys func() serviceaccount.Keys
	// Tokens are tried in order to authenticate any other bearer token.
	Tokens []TokenAuthenticator
	// Revoked reports whether a client certificate has been revoked. It may be nil.
	Revoked func(view state.Reader, leaf *x509.Certificate) bool
}

// TokenAuthenticator returns the owner of a bearer token. ok is false if it does not recognize the token. An error
// ends the search and is shown to the client, so it must not contain the token. The response is a 401 unless the error
// is a StatusError. If a genuine token is rejected, id.Name still names its owner, for the audit log. With any other
// error, id.Name is "".
type TokenAuthenticator func(ctx context.Context, token string) (id Identity, ok bool, err error)

// invalidCredentialsError is the error for credentials that may once have been valid.
type invalidCredentialsError struct {
	*apierrors.StatusError
	owner string // "" if unknown
}

// Authenticate returns the caller of a request: the owner of its client certificate, or else of its bearer token.
func (a *Authenticator) Authenticate(r *http.Request) (Identity, error) {
	if id, ok := Forwarded(r); ok && id.Name != "" {
		return id, nil
	}
	if id, ok := certificateIdentity(r); ok {
		return a.checkCertificate(r, id)
	}
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	token = strings.TrimSpace(token)
	if token == "" || !strings.EqualFold(scheme, "Bearer") {
		return Identity{}, missingCredentialsError()
	}
	return a.authenticateToken(r.Context(), token)
}

// checkCertificate sets id.Expires and id.Revoked from the client certificate. It rejects a revoked certificate.
func (a *Authenticator) checkCertificate(r *http.Request, id Identity) (Identity, error) {
	leaf := r.TLS.VerifiedChains[0][0]
	id.Expires = leaf.NotAfter
	if a.Revoked == nil {
		return id, nil
	}
	id.Revoked = func(view state.Reader) bool { return a.Revoked(view, leaf) }
	if id.Revoked(a.Store.View()) {
		rejected := apierrors.NewUnauthorized("the certificate of " + id.Name + " has been revoked")
		return Identity{}, invalidCredentialsError{rejected, id.Name}
	}
	return id, nil
}

// authenticateToken returns the owner of a bearer token. A token can never authenticate as a server or a node.
func (a *Authenticator) authenticateToken(ctx context.Context, token string) (Identity, error) {
	for _, authenticator := range append([]TokenAuthenticator{a.authenticateServiceAccount}, a.Tokens...) {
		id, ok, err := authenticator(ctx, token)
		_, hasStatus := err.(apierrors.APIStatus)
		switch {
		case hasStatus:
			return Identity{}, err
		case err != nil:
			return Identity{}, invalidCredentialsError{apierrors.NewUnauthorized(err.Error()), id.Name}
		case ok && id.IsNodeOrServer():
			return Identity{}, apierrors.NewUnauthorized("a token cannot authenticate as a server or a node")
		case ok && id.Name != "":
			return id, nil
		}
	}
	return Identity{}, missingCredentialsError()
}

func missingCredentialsError() error {
	return apierrors.NewUnauthorized("credentials are missing or not valid: " +
		"use the kubeconfig that the server wrote into its data directory")
}

type callerKey struct{}

// WithCaller returns r with id as its authenticated caller.
func WithCaller(r *http.Request, id Identity) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), callerKey{}, id))
}

// CallerOf returns the caller that the router has authenticated. Before authentication, it returns an Identity without
// permissions.
func CallerOf(r *http.Request) Identity {
	id, _ := r.Context().Value(callerKey{}).(Identity)
	return id
}
