package secretstore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/redact"
)

// vaultTimeout limits one request to Vault.
const vaultTimeout = 10 * time.Second

// Vault is the Provider for the KV secrets engine of Vault and OpenBao.
type Vault struct {
	Client *Client
	Spec   *esapi.VaultProvider
	// Secret returns a key of one of the store's Secrets, and AccountToken a new token of its ServiceAccount.
	Secret       func(*object.SecretKeyRef) string
	AccountToken func(*esapi.AccountRef) (string, error)
	// Session must be used only with this Spec and these credentials.
	Session *Session

	secrets map[[2]string]map[string]any // by key and version, so that all properties come from the same version
}

// vaultCall is a request to Vault's API.
type vaultCall struct {
	path      string // below /v1/
	query     url.Values
	namespace string
	token     redact.Secret
	body      map[string]string // nil for a GET
}

func (v *Vault) send(ctx context.Context, call vaultCall) (response, error) {
	segments := strings.Split(call.path, "/")
	if slices.Contains(segments, "..") || slices.Contains(segments, ".") {
		return response{}, errors.New(`a path may not contain "." or ".."`)
	}
	for i := range segments {
		segments[i] = url.PathEscape(segments[i])
	}
	r := request{method: http.MethodGet, header: http.Header{}, timeout: vaultTimeout}
	r.url = strings.TrimRight(v.Spec.Server, "/") + "/v1/" + strings.Join(segments, "/")
	if len(call.query) > 0 {
		r.url += "?" + call.query.Encode()
	}
	for name, value := range v.Spec.Headers {
		r.header.Set(name, value)
	}
	own := map[string]string{"X-Vault-Token": call.token.Reveal(), "X-Vault-Namespace": call.namespace}
	for name, value := range own {
		if value != "" {
			r.header.Set(name, value)
		}
	}
	if call.body != nil {
		r.method = http.MethodPost
		r.body, _ = json.Marshal(call.body) // strings always encode
		r.header.Set("Content-Type", "application/json")
	}
	return v.Client.do(ctx, r)
}

// get reads a path, and decodes the response's field data. It replaces a token that has been revoked.
func (v *Vault) get(ctx context.Context, path string, query url.Values, data any) error {
	token, err := v.token(ctx)
	if err != nil {
		return err
	}
	call := vaultCall{path: path, query: query, namespace: v.Spec.Namespace}
	call.token = token
	resp, err := v.send(ctx, call)
	if err == nil && resp.code == http.StatusForbidden && v.dropIfRevoked(ctx, token) {
		if call.token, err = v.token(ctx); err == nil {
			resp, err = v.send(ctx, call)
		}
	}
	if err != nil {
		return err
	}
	return decodeVault(resp, data)
}

// explainNotFound returns what a 404 means. Only two responses say that a secret is absent (P3): an empty list of
// errors, and the metadata of a deleted version. A proxy, a wrong mount path and a wrong KV version cause others.
func explainNotFound(resp response) error {
	var body struct {
		Data     struct{ Metadata map[string]any }
		Errors   []string
		Warnings []string
	}
	isJSON := decodeJSON(resp.body, &body) == nil
	isAboutVersion := func(warning string) bool { return strings.Contains(warning, "versioned K/V") }
	switch {
	case slices.ContainsFunc(body.Warnings, isAboutVersion):
		return errors.New("the path is invalid for KV version 2: set `version: v2` in the store, and check its path")
	case isJSON && len(body.Errors) == 0 && (body.Errors != nil || body.Data.Metadata != nil):
		return ErrNotFound
	}
	return errors.New(resp.err().Error() + ": check its server, path and version")
}

// confirmAbsent returns ErrNotFound unless the engine has KV version 1 and the store says 2. Such an engine takes
// data/ for a directory, and responds as for a missing secret. Any token that may use a mount may look it up.
func (v *Vault) confirmAbsent(ctx context.Context, mount string) error {
	if !v.isVersioned() {
		return ErrNotFound
	}
	var engine struct{ Options struct{ Version string } }
	err := v.get(ctx, "sys/internal/ui/mounts/"+mount, nil, &engine)
	switch {
	case errors.Is(err, ErrNotFound):
		return errors.New("the store has no such secrets engine: check its path")
	case err != nil:
		return fmt.Errorf("look up the KV version, because the secret was not found: %w", err)
	case engine.Options.Version != "2":
		return errors.New("the secrets engine has KV version 1: set `version: v1` in the store")
	}
	return ErrNotFound
}

func decodeVault(resp response, data any) error {
	switch {
	case resp.code == http.StatusNotFound:
		return explainNotFound(resp)
	case resp.code == http.StatusForbidden:
		return errors.New(resp.err().Error() + ": check that the token is valid, and that its policy allows this path")
	case resp.err() != nil:
		return resp.err()
	}
	var body struct{ Data json.RawMessage }
	if err := decodeJSON(resp.body, &body); err != nil {
		return err
	}
	return decodeJSON(body.Data, data)
}

// locate splits a key into the engine's mount path and the path below it. A key may repeat the mount path. Without
// spec.path, it must begin with it.
func (v *Vault) locate(key string) (mount, path string) {
	mount, key = v.mount(), strings.TrimPrefix(key, "/")
	if mount == "" {
		if before, after, ok := strings.Cut(key, "/data/"); ok && v.isVersioned() {
			return before, after
		}
		mount, path, _ = strings.Cut(key, "/")
		return mount, path
	}
	path, repeats := strings.CutPrefix(key, mount+"/")
	if repeats && v.isVersioned() {
		path = strings.TrimPrefix(path, "data/")
	}
	return mount, path
}

func (v *Vault) mount() string {
	if v.isVersioned() {
		return strings.TrimSuffix(strings.Trim(v.Spec.Path, "/"), "/data")
	}
	return strings.Trim(v.Spec.Path, "/")
}

func (v *Vault) isVersioned() bool { return v.Spec.Version != "v1" }

// apiPath returns the path of a secret. endpoint is data or metadata, which only KV version 2 has.
func (v *Vault) apiPath(mount, endpoint, path string) string {
	if v.isVersioned() {
		return mount + "/" + endpoint + "/" + path
	}
	return mount + "/" + path
}

func (v *Vault) readSecret(ctx context.Context, mount, path, version string) (secret map[string]any, err error) {
	if !v.isVersioned() {
		if version != "" {
			return nil, errors.New("KV version 1 has no versions: remove the field version")
		}
		err = v.get(ctx, v.apiPath(mount, "", path), nil, &secret)
	} else {
		var data struct{ Data map[string]any }
		query := url.Values{}
		if version != "" {
			query.Set("version", version)
		}
		err = v.get(ctx, v.apiPath(mount, "data", path), query, &data)
		secret = data.Data
	}
	if secret == nil {
		return nil, cmp.Or(err, errNotJSON)
	}
	return secret, err
}

func (v *Vault) read(ctx context.Context, ref esapi.RemoteRef) (any, error) {
	id := [2]string{ref.Key, ref.Version}
	if v.secrets[id] == nil {
		mount, path := v.locate(ref.Key)
		secret, err := v.readSecret(ctx, mount, path, ref.Version)
		if errors.Is(err, ErrNotFound) {
			return nil, v.confirmAbsent(ctx, mount)
		}
		if err != nil {
			return nil, err
		}
		if v.secrets == nil {
			v.secrets = map[[2]string]map[string]any{}
		}
		v.secrets[id] = secret
	}
	return property(v.secrets[id], ref.Property)
}

// Value implements Provider.
func (v *Vault) Value(ctx context.Context, ref esapi.RemoteRef) ([]byte, error) {
	value, err := v.read(ctx, ref)
	return bytesOf(value), err
}

// Values implements Provider.
func (v *Vault) Values(ctx context.Context, ref esapi.RemoteRef) (map[string][]byte, error) {
	value, err := v.read(ctx, ref)
	if err != nil {
		return nil, err
	}
	return propertiesOf(value)
}
