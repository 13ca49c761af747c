package oidc

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/apiserver/webui"
	"github.com/mainstay-cluster/mainstay/server/oidc/oidctest"
)

const redirectURI = "https://ops.example.com/ui/callback"

func newAttempt() webui.Attempt {
	attempt, _ := webui.Sealer{Secret: func() []byte { return []byte("secret") }}.BeginAttempt(redirectURI)
	return attempt
}

// clientOf returns an Authenticator that reaches a provider in memory. secret and scopes are its flags.
func clientOf(t *testing.T, p *oidctest.Provider, secret, scopes string) *Authenticator {
	t.Helper()
	p.Issuer, p.RedirectURI = "https://id.example.com", redirectURI
	cfg := Defaults()
	cfg.Issuer, cfg.ClientID = p.Issuer, oidctest.ClientID
	cfg.UsernameClaim, cfg.Scopes = "email", scopes
	if secret != "" {
		cfg.ClientSecretFile = filepath.Join(t.TempDir(), "secret")
		if err := os.WriteFile(cfg.ClientSecretFile, []byte(secret+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	a, err := New(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	a.client.Transport = httpsOnlyTransport{p}
	var running sync.WaitGroup
	running.Go(func() { _ = a.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return a
}

// approve begins an attempt, and returns the provider's response.
func approve(t *testing.T, a *Authenticator, p *oidctest.Provider, attempt webui.Attempt) url.Values {
	t.Helper()
	address, err := a.BeginSignIn(t.Context(), attempt)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(address, attempt.Verifier) || p.Secret != "" && strings.Contains(address, p.Secret) {
		t.Errorf("%s contains a secret", address)
	}
	return p.Approve(address)
}

// outcome returns the user and their groups, or the error.
func outcome(t *testing.T, a *Authenticator, attempt webui.Attempt, response url.Values) string {
	id, err := a.FinishSignIn(t.Context(), attempt, response)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(id.Name, " ", id.Groups)
}

func TestSignInAdaptsToProvider(t *testing.T) {
	basic, withGroups := []string{"openid", "email", "profile"}, []string{"openid", "email", "groups"}
	const alone, inTeam = "oidc:ada@example.com []", "oidc:ada@example.com [oidc:shop-team]"
	type provider = oidctest.Provider
	for name, tc := range map[string]struct {
		provider             *provider
		secret, scopes, want string
	}{
		"groups need a scope":    {provider: &provider{Scopes: withGroups}, want: inTeam},
		"no scope for groups":    {provider: &provider{Scopes: basic}, want: alone},
		"no list of scopes":      {provider: &provider{}, want: alone},
		"scopes from the flag":   {provider: &provider{}, scopes: "email, groups", want: inTeam},
		"a secret in the header": {provider: &provider{Secret: "s3cret"}, secret: "s3cret", want: alone},
		"a secret in the body": {
			provider: &provider{Secret: "s3cret", AuthMethods: []string{"client_secret_post"}},
			secret:   "s3cret",
			want:     alone,
		},
		"a wrong secret": {
			provider: &provider{Secret: "s3cret"},
			secret:   "0ld",
			want:     "(invalid_client: not (hidden)). An administrator must check --oidc-client-id",
		},
		"an unknown scope": {
			provider: &provider{Scopes: basic},
			scopes:   "groups",
			want: "(invalid_scope: Invalid scopes: openid groups). An administrator must allow the scopes at " +
				"the provider, or choose others with --oidc-scopes",
		},
		"no e-mail address": {provider: &provider{}, scopes: "profile", want: `the claim "email" is missing`},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, attempt := clientOf(t, tc.provider, tc.secret, tc.scopes), newAttempt()
				if got := outcome(t, a, attempt, approve(t, a, tc.provider, attempt)); !strings.Contains(got, tc.want) {
					t.Errorf("got %q, want %q", got, tc.want)
				}
			})
		})
	}
}

func TestSignInChecksIDToken(t *testing.T) {
	for want, changed := range map[string]claims{
		"its nonce belongs to another sign-in": {"nonce": "other"},
		"its nonce":                            {"nonce": nil},
		"it was issued to another client":      {"aud": []string{"mainstay", "wiki"}, "azp": "wiki"},
		"expected audience":                    {"aud": "wiki"},
		"from another issuer":                  {"iss": "https://other.example.com"},
		"expired":                              {"exp": 1},
		"has not verified the e-mail address":  {"email_verified": false},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := &oidctest.Provider{Claims: changed}
			a, attempt := clientOf(t, p, "", ""), newAttempt()
			if got := outcome(t, a, attempt, approve(t, a, p, attempt)); !strings.Contains(got, want) {
				t.Errorf("with %v: got %q, want %q", changed, got, want)
			}
		})
	}
}

func TestSignInChecksResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &oidctest.Provider{}
		a, attempt := clientOf(t, p, "", ""), newAttempt()
		used, foreign := approve(t, a, p, attempt), approve(t, a, p, attempt)
		outcome(t, a, attempt, used)
		foreign.Set("iss", "https://other.example.com")
		long := url.Values{"error": {"odd"}, "error_description": {"a\r\nb" + strings.Repeat("c", 9000)}}
		for name, tc := range map[string]struct {
			response url.Values
			want     string
		}{
			"a used code":            {used, "(invalid_grant). The sign-in took too long, or was used before"},
			"another attempt's code": {approve(t, a, p, newAttempt()), "(invalid_grant)"},
			"another issuer":         {foreign, "from another identity provider"},
			"no code":                {url.Values{}, "sent no code"},
			"a long error":           {long, "(odd: a bccc"},
		} {
			if got := outcome(t, a, attempt, tc.response); !strings.Contains(got, tc.want) || len(got) > 500 {
				t.Errorf("%s: got %q, want %q", name, got, tc.want)
			}
		}
	})
}

// outage fails the requests for one path, or makes them hang if err is nil.
type outage struct {
	*oidctest.Provider
	path string
	err  error
}

func (o outage) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path != o.path {
		return o.Provider.RoundTrip(r)
	}
	if o.err == nil {
		<-r.Context().Done()
	}
	return nil, cmp.Or(o.err, r.Context().Err())
}

func TestSignInReportsOutageWithoutDetails(t *testing.T) {
	refused := errors.New("dial 10.0.0.7: refused")
	for _, o := range []outage{{path: "/keys", err: refused}, {path: "/token", err: refused}, {path: "/token"}} {
		synctest.Test(t, func(t *testing.T) {
			o.Provider = &oidctest.Provider{}
			a, attempt := clientOf(t, o.Provider, "", ""), newAttempt()
			a.client.Transport = o
			address, err := a.BeginSignIn(t.Context(), attempt)
			if err == nil {
				_, err = a.FinishSignIn(t.Context(), attempt, o.Approve(address))
			}
			if !apierrors.IsServiceUnavailable(err) || !strings.Contains(err.Error(), "`mainstay open`") ||
				strings.Contains(err.Error(), "10.0.0.7") {
				t.Errorf("%s: %v", o.path, err)
			}
		})
	}
}
