package forge

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// maxWebhookBytes limits the size of a webhook's body. GitHub sends at most 25 MB. The body is never stored.
	maxWebhookBytes = 25 << 20
	// maxConcurrentWebhooks is how many webhooks are read at the same time.
	maxConcurrentWebhooks = 4
	webhookReadTimeout    = 10 * time.Second
)

// WebhookHandler handles the forge's webhooks. It ignores their payload and only triggers an immediate poll of the
// repository.
type WebhookHandler struct {
	SecretFile  string // read again for each call
	RequestPoll func(context.Context) error

	inFlight atomic.Int32
}

// ServeHTTP implements http.Handler.
func (h *WebhookHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	defer h.inFlight.Add(-1)
	if h.inFlight.Add(1) > maxConcurrentWebhooks {
		w.Header().Set("Retry-After", "1")
		http.Error(w, "too many concurrent webhook requests", http.StatusTooManyRequests)
		return
	}
	secret, err := readWebhookSecret(h.SecretFile)
	if err != nil {
		http.Error(w, "this server cannot read its --forge-webhook-secret", http.StatusInternalServerError)
		return
	}
	// Writers in tests do not support deadlines.
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(webhookReadTimeout))
	r.Body = http.MaxBytesReader(w, r.Body, maxWebhookBytes)
	if !hasValidSecret(r, secret) {
		http.Error(w, "invalid webhook secret or signature", http.StatusForbidden)
		return
	}
	if err := h.RequestPoll(r.Context()); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.WriteHeader(http.StatusAccepted)
}

func readWebhookSecret(file string) (string, error) {
	content, err := os.ReadFile(file)
	secret := strings.TrimSpace(string(content))
	if err == nil && secret == "" {
		err = fmt.Errorf("%s is empty", file)
	}
	return secret, err
}

// hasValidSecret reports whether the sender knows the secret. GitLab sends the secret in a header, Azure DevOps sends
// it as a password, and the other forges sign the body with the secret.
func hasValidSecret(r *http.Request, secret string) bool {
	if token := r.Header.Get("X-Gitlab-Token"); token != "" {
		return constantTimeEqual(token, secret)
	}
	if _, password, ok := r.BasicAuth(); ok {
		return constantTimeEqual(password, secret)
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
	mac := hmac.New(sha256.New, []byte(secret))
	if _, err := io.Copy(mac, r.Body); err != nil {
		return false
	}
	return hmac.Equal(mac.Sum(nil), want)
}

// constantTimeEqual compares two secrets in constant time.
func constantTimeEqual(a, b string) bool {
	x, y := sha256.Sum256([]byte(a)), sha256.Sum256([]byte(b))
	return subtle.ConstantTimeCompare(x[:], y[:]) == 1
}
