package secretstore

import (
	"cmp"
	"context"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/mainstay-cluster/mainstay/internal/redact"
)

// Session keeps a Vault token between refreshes. The zero value is ready to use. Safe for concurrent use.
type Session struct {
	lease atomic.Pointer[lease]
	login singleflight.Group
}

// lease is a token from a login.
type lease struct {
	token     redact.Secret
	issued    time.Time
	ttl       time.Duration // 0 if the token never expires
	renewable bool
}

// isFresh reports whether more than a third of the lease's time is left.
func (l *lease) isFresh() bool { return l != nil && (l.ttl == 0 || time.Since(l.issued) < l.ttl/3*2) }

// token returns the token to use. It renews a token that is about to expire, or else logs in again.
func (v *Vault) token(ctx context.Context) (redact.Secret, error) {
	if ref := v.Spec.Auth.TokenSecretRef; ref != nil {
		return redact.NewSecret(v.Secret(ref)), nil
	}
	token, err, _ := v.Session.login.Do("", func() (any, error) {
		l, err := v.freshLease(ctx, v.Session.lease.Load())
		if err != nil {
			return redact.Secret{}, err
		}
		v.Session.lease.Store(l)
		return l.token, nil
	})
	return token.(redact.Secret), err
}

func (v *Vault) freshLease(ctx context.Context, old *lease) (*lease, error) {
	if old.isFresh() {
		return old, nil
	}
	if old != nil && old.renewable && time.Since(old.issued) < old.ttl {
		call := vaultCall{path: "auth/token/renew-self", token: old.token, body: map[string]string{}}
		// A shorter lease means that the token is near its maximum lifetime.
		if renewed, err := v.requestLease(ctx, call); err == nil && renewed.ttl >= old.ttl {
			return renewed, nil
		}
	}
	call, err := v.loginCall()
	if err != nil {
		return nil, err
	}
	return v.requestLease(ctx, call)
}

func (v *Vault) loginCall() (vaultCall, error) {
	path := func(mount string) string { return "auth/" + strings.Trim(mount, "/") + "/login" }
	if role := v.Spec.Auth.AppRole; role != nil {
		body := map[string]string{"role_id": role.RoleID, "secret_id": v.Secret(role.SecretRef)}
		if role.RoleRef != nil {
			body["role_id"] = v.Secret(role.RoleRef)
		}
		return vaultCall{path: path(role.Path), body: body}, nil
	}
	login := v.Spec.Auth.Kubernetes
	call := vaultCall{path: path(login.MountPath), body: map[string]string{"role": login.Role}}
	if login.SecretRef != nil {
		call.body["jwt"] = v.Secret(login.SecretRef)
		return call, nil
	}
	jwt, err := v.AccountToken(login.ServiceAccountRef)
	call.body["jwt"] = jwt
	return call, err
}

func (v *Vault) requestLease(ctx context.Context, call vaultCall) (*lease, error) {
	call.namespace = v.authNamespace()
	l := &lease{issued: time.Now()}
	resp, err := v.send(ctx, call)
	if err != nil {
		return nil, err
	}
	var body struct {
		Auth struct {
			Token     string `json:"client_token"`
			Seconds   uint32 `json:"lease_duration"`
			Renewable bool
		}
	}
	if err := cmp.Or(resp.err(), decodeJSON(resp.body, &body)); err != nil || body.Auth.Token == "" {
		return nil, unavailable("the login failed: %s", cmp.Or(err, errNotJSON))
	}
	l.token, l.renewable = redact.NewSecret(body.Auth.Token), body.Auth.Renewable
	l.ttl = time.Duration(body.Auth.Seconds) * time.Second
	return l, nil
}

func (v *Vault) authNamespace() string { return cmp.Or(v.Spec.Auth.Namespace, v.Spec.Namespace) }

// dropIfRevoked forgets a login's token and returns true if Vault no longer accepts it. Vault responds with 403 both to
// a revoked token and to a denied path. Logging in for each denied path would pile up tokens.
func (v *Vault) dropIfRevoked(ctx context.Context, token redact.Secret) bool {
	if v.Spec.Auth.TokenSecretRef != nil {
		return false
	}
	resp, err := v.send(ctx, vaultCall{path: "auth/token/lookup-self", namespace: v.authNamespace(), token: token})
	if err != nil || resp.code != http.StatusForbidden {
		return false
	}
	if l := v.Session.lease.Load(); l != nil && l.token == token {
		v.Session.lease.CompareAndSwap(l, nil)
	}
	return true
}
