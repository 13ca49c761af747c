package forge

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// maxHook limits the size of a webhook's body. GitHub sends at most 25 MB. The body is never stored.
	maxHook = 25 << 20
	// maxHooks is how many webhooks are read at the same time.
	maxHooks = 4
	hookTime = 10 * time.Second
)

// Hook handles the forge's webhooks. It ignores their payload and only triggers an immediate poll of the repository.
type Hook struct {
	SecretFile string // read again for each call
	Look       func(context.Context) error

	reading atomic.Int32
}

// ServeHTTP implements http.Handler.
func (h *Hook) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	defer h.reading.Add(-1)
	if h.reading.Add(1) > maxHooks {
		w.Header().Set("Retry-After", "1")
		http.Error(w, "too many webhooks at the same time", http.StatusTooManyRequests)
		return
	}
	content, err := os.ReadFile(h.SecretFile)
	secret := strings.TrimSpace(string(content))
	if err != nil || secret == "" {
		http.Error(w, "this server cannot read its --forge-hook-secret", http.StatusInternalServerError)
		return
	}
	// Writers in tests do not support deadlines..
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(hookTime))
	r.Body = http.MaxBytesReader(w, r.Body, maxHook)
	if !isGenuine(r, secret) {
		http.Error(w, "the webhook does not have this cluster's secret", http.StatusForbidden)
		return
	}
	if err := h.Look(r.Context()); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.WriteHeader(http.StatusAccepted)
}

// isGenuine reports whether the sender knows the secret. GitLab sends the secret in a header, Azure DevOps sends it as
// a password, and the other forges sign the body with it.
func isGenuine(r *http.Request, secret string) bool {
	if token := r.Header.Get("X-Gitlab-Token"); token != "" {
		return same(token, secret)
	}
	if _, password, ok := r.BasicAuth(); ok {
		return same(password, secret)
	}
	signature := cmp.Or(
		r.Header.Get("X-Hub-Signature-256"), // GitHub, Gitea, Forgejo
		r.Header.Get("X-Gitea-Signature"),
		r.Header.Get("X-Hub-Signature"), // Bitbucket; GitHub puts SHA-1 here, but its header above takes precedence
	)
	want, err := hex.DecodeString(strings.TrimPrefix(signature, "sha256="))
	if err != nil || len(want) != sha256.Size {
		return false
	}
	code := hmac.New(sha256.New, []byte(secret))
	if _, err := io.Copy(code, r.Body); err != nil {
		return false
	}
	return hmac.Equal(code.Sum(nil), want)
}

// same compares two secrets in constant time.
func same(a, b string) bool {
	x, y := sha256.Sum256([]byte(a)), sha256.Sum256([]byte(b))
	return subtle.ConstantTimeCompare(x[:], y[:]) == 1
}
