// Package vaulttest is a fake of the parts of Vault's and OpenBao's HTTP API that package secretstore uses: the KV
// secrets engine in both versions, and logins by token, AppRole and Kubernetes. Start at New.
package vaulttest

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// The credentials that a Vault accepts, and the lifetimes of the tokens that it issues.
const (
	Token    = "hvs.static-token"
	RoleID   = "role-id"
	SecretID = "hvs.secret-id"

	TTL    = time.Hour
	MaxTTL = 3 * time.Hour
)

// Leak is in every error response. No error of a client may repeat it.
const Leak = "text-from-the-response"

// Vault has KV version 2 at secret/ and version 1 at kv/, with the same content. Its policy denies the secret "denied".
// Set its fields before the first request.
type Vault struct {
	Paging    bool   // lists have pages, as in OpenBao
	Namespace string // the namespace that requests must name
	// Review checks the role and token of a Kubernetes login.
	Review func(role, jwt string) bool

	mu       sync.Mutex
	versions map[string][]map[string]any // by path; a deleted version is nil
	tags     map[string]map[string]string
	tokens   map[string]lifetime
	issued   int
	sealed   bool
	requests []string
}

type lifetime struct{ created, expires time.Time }

type fields = map[string]any

// New returns a Vault without secrets.
func New() *Vault {
	return &Vault{
		versions: map[string][]map[string]any{},
		tags:     map[string]map[string]string{},
		tokens:   map[string]lifetime{},
	}
}

func (v *Vault) locked(do func()) {
	v.mu.Lock()
	defer v.mu.Unlock()
	do()
}

// Put adds a version of a secret. A nil version counts as deleted.
func (v *Vault) Put(path string, data map[string]any) {
	v.locked(func() { v.versions[path] = append(v.versions[path], data) })
}

// Tag sets the custom metadata of a secret.
func (v *Vault) Tag(path string, tags map[string]string) { v.locked(func() { v.tags[path] = tags }) }

// Seal makes every request fail until Unseal is called.
func (v *Vault) Seal() { v.locked(func() { v.sealed = true }) }

// Unseal undoes Seal.
func (v *Vault) Unseal() { v.locked(func() { v.sealed = false }) }

// Revoke revokes the tokens of all logins.
func (v *Vault) Revoke() { v.locked(func() { clear(v.tokens) }) }

// Count returns how many requests had this text in their URL.
func (v *Vault) Count(text string) (n int) {
	v.locked(func() {
		for _, url := range v.requests {
			if strings.Contains(url, text) {
				n++
			}
		}
	})
	return n
}

// ServeHTTP implements http.Handler.
func (v *Vault) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.requests = append(v.requests, r.URL.String())
	code, body := v.respond(r)
	if body["errors"] == nil {
		body = inEnvelope(body)
	}
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(body) // the client may be gone
}

// inEnvelope adds the fields that Vault sends in every response but an error, even if they are null.
func inEnvelope(body fields) fields {
	all := fields{
		"request_id": Leak, "lease_id": "", "renewable": false, "lease_duration": 0,
		"data": nil, "wrap_info": nil, "warnings": nil, "auth": nil,
	}
	maps.Copy(all, body)
	return all
}

// invalidPath is the start of the warning that KV version 2 returns for an unknown path. See pathInvalid in
// hashicorp/vault-plugin-secrets-kv.
const invalidPath = "Invalid path for a versioned K/V secrets engine. "

func failure(code int) (int, fields) { return code, fields{"errors": []string{Leak}} }

func notFound() (int, fields) { return http.StatusNotFound, fields{"errors": []string{}} }

func (v *Vault) respond(r *http.Request) (int, fields) {
	path, token := strings.TrimPrefix(r.URL.Path, "/v1/"), r.Header.Get("X-Vault-Token")
	switch {
	case v.sealed:
		return failure(http.StatusServiceUnavailable)
	case r.Header.Get("X-Vault-Namespace") != v.Namespace:
		return failure(http.StatusNotFound)
	case r.Method == http.MethodPost && strings.HasSuffix(path, "/login"):
		return v.login(r, path)
	case token != Token && !time.Now().Before(v.tokens[token].expires), strings.HasSuffix(path, "/denied"):
		return failure(http.StatusForbidden)
	case path == "sys/internal/ui/mounts/secret":
		return http.StatusOK, fields{"data": fields{"type": "kv", "path": "secret/", "options": fields{"version": "2"}}}
	case path == "sys/internal/ui/mounts/kv":
		return http.StatusOK, fields{"data": fields{"type": "kv", "path": "kv/", "options": nil}}
	case path == "auth/token/lookup-self":
		return http.StatusOK, fields{"data": fields{"id": token}}
	case r.Method == http.MethodPost && path == "auth/token/renew-self":
		return v.extend(token, v.tokens[token].created)
	}
	for _, prefix := range []string{"secret/data/", "secret/metadata/", "kv/"} {
		if rest, ok := strings.CutPrefix(path, prefix); ok && r.Method == http.MethodGet {
			return v.read(r, prefix, rest)
		}
	}
	if strings.HasPrefix(path, "secret/") {
		return http.StatusNotFound, fields{"warnings": []string{invalidPath + Leak}}
	}
	return failure(http.StatusNotFound)
}

func (v *Vault) login(r *http.Request, path string) (int, fields) {
	var body map[string]string
	switch err := json.NewDecoder(r.Body).Decode(&body); {
	case err == nil && path == "auth/approle/login" && body["role_id"] == RoleID && body["secret_id"] == SecretID:
	case err == nil && path == "auth/kubernetes/login" && v.Review(body["role"], body["jwt"]):
	case path == "auth/kubernetes/login":
		return failure(http.StatusForbidden)
	default:
		return failure(http.StatusBadRequest)
	}
	v.issued++
	return v.extend(fmt.Sprint("hvs.", v.issued), time.Now())
}

func (v *Vault) extend(token string, created time.Time) (int, fields) {
	ttl := min(TTL, MaxTTL-time.Since(created))
	v.tokens[token] = lifetime{created, time.Now().Add(ttl)}
	auth := fields{"client_token": token, "lease_duration": int(ttl.Seconds()), "renewable": true}
	return http.StatusOK, fields{"auth": auth}
}

func (v *Vault) read(r *http.Request, prefix, path string) (int, fields) {
	if r.FormValue("list") == "true" && prefix != "secret/data/" {
		return v.list(r, path)
	}
	versions := v.versions[path]
	version, err := strconv.Atoi(r.FormValue("version"))
	if err != nil || version == 0 {
		version = len(versions)
	}
	if version < 1 || version > len(versions) {
		return notFound()
	}
	data, metadata := versions[version-1], fields{"version": version, "custom_metadata": v.tags[path]}
	switch {
	case prefix == "secret/metadata/":
		return http.StatusOK, fields{"data": metadata}
	case prefix == "kv/" && data == nil:
		return notFound()
	case prefix == "kv/":
		return http.StatusOK, fields{"data": data}
	case data == nil:
		return http.StatusNotFound, fields{"data": fields{"data": nil, "metadata": metadata}}
	}
	return http.StatusOK, fields{"data": fields{"data": data, "metadata": metadata}}
}

func (v *Vault) list(r *http.Request, directory string) (int, fields) {
	names := map[string]bool{}
	for path := range v.versions {
		rest, ok := strings.CutPrefix(path, directory)
		if name := strings.SplitAfter(rest, "/")[0]; ok && (!v.Paging || name > r.FormValue("after")) {
			names[name] = true
		}
	}
	keys := slices.Sorted(maps.Keys(names))
	if limit, _ := strconv.Atoi(r.FormValue("limit")); v.Paging && limit > 0 {
		keys = keys[:min(limit, len(keys))]
	}
	if len(keys) == 0 {
		return notFound()
	}
	return http.StatusOK, fields{"data": fields{"keys": keys}}
}
