package secretstore

import (
	"cmp"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/controllers/externalsecret/secretstore/vaulttest"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
)

func serve(t *testing.T, handler http.Handler) (url string) {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

func newClient(t *testing.T, ca []byte) *Client {
	t.Helper()
	client, err := NewClient(new(net.Dialer).DialContext, ca)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// newVault returns a Vault whose Secrets have their own names as values. It uses the static token by default.
func newVault(t *testing.T, spec esapi.VaultProvider) *Vault {
	if spec.Auth.AppRole == nil {
		spec.Auth.TokenSecretRef = cmp.Or(spec.Auth.TokenSecretRef, &object.SecretKeyRef{Name: vaulttest.Token})
	}
	secret := func(ref *object.SecretKeyRef) string { return ref.Name }
	return &Vault{Client: newClient(t, spec.CABundle), Spec: &spec, Secret: secret, Session: &Session{}}
}

func sampleVault() *vaulttest.Vault {
	fake := vaulttest.New()
	fake.Put("app/db", map[string]any{"password": "old"})
	fake.Put("app/db", map[string]any{
		"password": "hunter2", "a.b": "dotted", "id": 12345678901234567, "tls": map[string]any{"hosts": []any{"x"}},
	})
	fake.Put("app/gone", map[string]any{"k": "v"})
	fake.Put("app/gone", nil)
	return fake
}

func TestVaultReadsValues(t *testing.T) {
	url := serve(t, sampleVault())
	for _, tc := range []struct{ mount, kv, key, property, version, want string }{
		{"secret", "v2", "app/db", "password", "", "hunter2"},
		{"secret", "v2", "app/db", "password", "1", "old"},
		{"secret", "v2", "app/db", "", "1", `{"password":"old"}`},
		{"secret", "v2", "app/db", "a.b", "", "dotted"},
		{"secret", "v2", "app/db", "id", "", "12345678901234567"},
		{"secret", "v2", "app/db", "tls.hosts.0", "", "x"},
		{"secret", "v2", "secret/app/db", "password", "", "hunter2"},
		{"secret", "v2", "secret/data/app/db", "password", "", "hunter2"},
		{"secret/data/", "v2", "/app/db", "password", "", "hunter2"},
		{"", "v2", "secret/app/db", "password", "", "hunter2"},
		{"", "v2", "secret/data/app/db", "password", "", "hunter2"},
		{"kv", "v1", "app/db", "password", "", "hunter2"},
		{"", "v1", "kv/app/db", "password", "", "hunter2"},
	} {
		vault := newVault(t, esapi.VaultProvider{Server: url, Path: tc.mount, Version: tc.kv})
		got, err := vault.Value(t.Context(), esapi.RemoteRef{Key: tc.key, Property: tc.property, Version: tc.version})
		if err != nil || string(got) != tc.want {
			t.Errorf("%v: got %q and %v", tc, got, err)
		}
	}
}

func respondWith(code int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(code)
		fmt.Fprint(w, body)
	}
}

// P3: only Vault's own answer means that a secret is gone. P11: no error repeats a response or a token.
func TestVaultErrors(t *testing.T) {
	sealed := sampleVault()
	sealed.Seal()
	for name, tc := range map[string]struct {
		handler                 http.Handler
		mount, key, token, want string
	}{
		"missing secret":   {key: "app/none", want: ErrNotFound.Error()},
		"deleted version":  {key: "app/gone", want: ErrNotFound.Error()},
		"missing property": {want: "no such property"},
		"wrong mount":      {mount: "other", want: "404 Not Found: check its server, path and version"},
		"denied path":      {key: "app/denied", want: "403 Forbidden"},
		"wrong token":      {token: "hvs.wrong", want: "403 Forbidden"},
		"invalid token":    {token: "hvs.a\nb", want: "the request failed"},
		"dot segments":     {key: "../../sys/health", want: `may not contain "." or ".."`},
		"sealed":           {handler: sealed, want: "503 Service Unavailable"},
		"rate limit":       {handler: respondWith(429, vaulttest.Leak), want: "429 Too Many Requests"},
		"proxy's 404":      {handler: respondWith(404, vaulttest.Leak), want: "404 Not Found: check"},
		"JSON proxy's 404": {handler: respondWith(404, `{}`), want: "404 Not Found: check"},
		"404 without data": {handler: respondWith(404, `{"data": null}`), want: "404 Not Found: check"},
		"not JSON":         {handler: respondWith(200, vaulttest.Leak), want: "not the expected JSON"},
		"other JSON":       {handler: respondWith(200, `{"data": {}}`), want: "not the expected JSON"},
		"too large":        {handler: respondWith(200, strings.Repeat(" ", MaxBytes+1)), want: "larger than 2 MiB"},
		"redirect loop":    {handler: http.RedirectHandler("/again", http.StatusFound), want: "more than 3 times"},
	} {
		t.Run(name, func(t *testing.T) {
			spec := esapi.VaultProvider{Path: cmp.Or(tc.mount, "secret")}
			spec.Server = serve(t, cmp.Or[http.Handler](tc.handler, sampleVault()))
			spec.Auth.TokenSecretRef = &object.SecretKeyRef{Name: cmp.Or(tc.token, vaulttest.Token)}
			ref := esapi.RemoteRef{Key: cmp.Or(tc.key, "app/db"), Property: "p"}
			_, err := newVault(t, spec).Value(t.Context(), ref)
			text := fmt.Sprint(err)
			if !strings.Contains(text, tc.want) || errors.Is(err, ErrNotFound) != (tc.want == ErrNotFound.Error()) {
				t.Errorf("error is %q, want %q", text, tc.want)
			}
			if strings.Contains(text, vaulttest.Leak) || strings.Contains(text, "hvs.") {
				t.Errorf("P11: error is %q", text)
			}
		})
	}
}

func TestRedirectToAnotherHostIsNotFollowed(t *testing.T) {
	var reached atomic.Bool
	other := serve(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { reached.Store(true) }))
	redirect := serve(t, http.RedirectHandler(other, http.StatusTemporaryRedirect))
	vault := newVault(t, esapi.VaultProvider{Server: redirect, Path: "secret"})
	_, err := vault.Value(t.Context(), esapi.RemoteRef{Key: "db"})
	if reached.Load() || !strings.Contains(fmt.Sprint(err), "redirects to another host") {
		t.Errorf("reached the other host: %t; error is %v", reached.Load(), err)
	}
}

func TestVaultCertificateIsVerified(t *testing.T) {
	server := httptest.NewTLSServer(sampleVault())
	defer server.Close()
	spec, ref := esapi.VaultProvider{Server: server.URL, Path: "secret"}, esapi.RemoteRef{Key: "app/db"}
	if _, err := newVault(t, spec).Value(t.Context(), ref); !strings.Contains(fmt.Sprint(err), "set caBundle") {
		t.Errorf("without the CA, the error is %v", err)
	}
	spec.CABundle = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	if _, err := newVault(t, spec).Value(t.Context(), ref); err != nil {
		t.Errorf("with the CA, the error is %v", err)
	}
}

func TestVaultFindListsAllPages(t *testing.T) {
	for name, paging := range map[string]bool{"Vault": false, "OpenBao": true} {
		for _, count := range []int{3, pageSize - 2, 2*pageSize + 1} {
			fake := vaulttest.New()
			fake.Paging = paging
			for i := range count {
				fake.Put(fmt.Sprintf("app/%03d", i), map[string]any{"k": "v"})
			}
			fake.Put("app/x-deleted", nil)
			fake.Put("app/z/x-last", map[string]any{"k": "v"})
			fake.Put("other/x", map[string]any{"k": "v"})
			url := serve(t, fake)
			for mount, kv := range map[string]string{"secret": "v2", "kv": "v1"} {
				query := &esapi.RemoteFind{Path: "app", Name: esapi.RemoteName{Regexp: "000|x"}}
				vault := newVault(t, esapi.VaultProvider{Server: url, Path: mount, Version: kv})
				got, err := vault.Find(t.Context(), query)
				want := map[string][]byte{"app/000": []byte(`{"k":"v"}`), "app/z/x-last": []byte(`{"k":"v"}`)}
				if diff := gocmp.Diff(want, got); err != nil || diff != "" {
					t.Errorf("%s, KV %s, %d secrets: %v\n%s", name, kv, count, err, diff)
				}
			}
		}
	}
}

func TestVaultFindsByTags(t *testing.T) {
	fake := sampleVault()
	fake.Put("web", map[string]any{"k": "v"})
	fake.Tag("web", map[string]string{"env": "dev"})
	fake.Tag("app/db", map[string]string{"env": "prod"})
	vault := newVault(t, esapi.VaultProvider{Server: serve(t, fake), Path: "secret"})
	got, err := vault.Find(t.Context(), &esapi.RemoteFind{Tags: map[string]string{"env": "prod"}})
	if keys := slices.Sorted(maps.Keys(got)); err != nil || !slices.Equal(keys, []string{"app/db"}) {
		t.Errorf("found %q and %v", keys, err)
	}
}

func TestP3FindFailsIfALaterPageFails(t *testing.T) {
	fake := sampleVault()
	url := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("after") != "" {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		fake.ServeHTTP(w, r)
	}))
	got, err := newVault(t, esapi.VaultProvider{Server: url, Path: "secret"}).Find(t.Context(), &esapi.RemoteFind{})
	if err == nil || errors.Is(err, ErrNotFound) {
		t.Errorf("found %q and %v", got, err)
	}
}

func TestFindStopsInEndlessDirectories(t *testing.T) {
	url := serve(t, respondWith(200, `{"data": {"keys": ["`+strings.Repeat("a", 100)+`/"]}}`))
	_, err := newVault(t, esapi.VaultProvider{Server: url, Path: "secret"}).Find(t.Context(), &esapi.RemoteFind{})
	if !strings.Contains(fmt.Sprint(err), "narrow the path") {
		t.Errorf("error is %v", err)
	}
}

func TestVaultLogsInAgainOnlyAfterARevocation(t *testing.T) {
	fake := sampleVault()
	fake.Namespace = "team"
	spec := esapi.VaultProvider{Server: serve(t, fake), Path: "secret", Namespace: "team"}
	spec.Auth.AppRole = &esapi.VaultAppRole{
		Path:      "approle",
		RoleRef:   &object.SecretKeyRef{Name: vaulttest.RoleID},
		SecretRef: &object.SecretKeyRef{Name: vaulttest.SecretID},
	}
	session := &Session{}
	read := func(key string) error {
		vault := newVault(t, spec)
		vault.Session = session
		_, err := vault.Values(t.Context(), esapi.RemoteRef{Key: key})
		return err
	}
	if first, denied := read("app/db"), read("app/denied"); first != nil || denied == nil || fake.Count("login") != 1 {
		t.Errorf("errors are %v and %v, after %d logins", first, denied, fake.Count("login"))
	}
	fake.Revoke()
	if err := read("app/db"); err != nil || fake.Count("login") != 2 {
		t.Errorf("after the revocation, the error is %v, after %d logins", err, fake.Count("login"))
	}
	fake.Revoke()
	spec.Auth.AppRole.SecretRef.Name = "wrong"
	if err := read("app/db"); fmt.Sprint(err) != "the login failed: the store responded with 400 Bad Request" {
		t.Errorf("with a wrong secret ID, the error is %v", err)
	}
}

func TestP3WrongKVVersionIsNotAMissingSecret(t *testing.T) {
	url := serve(t, sampleVault())
	for _, tc := range []struct{ mount, version, want string }{
		{"secret", "v1", "set `version: v2`"},
		{"kv", "v2", "set `version: v1`"},
	} {
		vault := newVault(t, esapi.VaultProvider{Server: url, Path: tc.mount, Version: tc.version})
		_, valueErr := vault.Value(t.Context(), esapi.RemoteRef{Key: "app/db"})
		_, valuesErr := vault.Values(t.Context(), esapi.RemoteRef{Key: "app/db"})
		_, findErr := vault.Find(t.Context(), &esapi.RemoteFind{Path: "app"})
		for _, err := range []error{valueErr, valuesErr, findErr} {
			if errors.Is(err, ErrNotFound) || !strings.Contains(fmt.Sprint(err), tc.want) {
				t.Errorf("%v: error is %v", tc, err)
			}
		}
	}
}
