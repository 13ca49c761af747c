package forge_test

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/forge"
)

func signed(secret, body string) string {
	code := hmac.New(sha256.New, []byte(secret))
	code.Write([]byte(body))
	return hex.EncodeToString(code.Sum(nil))
}

func TestOnlyGenuineWebhooksMakeTheClusterLook(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("s3cret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	const body = `{"ref":"refs/heads/main"}`
	const azure = "Basic bWU6czNjcmV0" // me:s3cret
	for name, tc := range map[string]struct {
		header, value string
		want          int
	}{
		"GitHub, Gitea":   {"X-Hub-Signature-256", "sha256=" + signed("s3cret", body), 202},
		"old Gitea":       {"X-Gitea-Signature", signed("s3cret", body), 202},
		"Bitbucket":       {"X-Hub-Signature", "sha256=" + signed("s3cret", body), 202},
		"GitLab":          {"X-Gitlab-Token", "s3cret", 202},
		"Azure DevOps":    {"Authorization", azure, 202},
		"no secret":       {"X-Event", "push", 403},
		"another secret":  {"X-Hub-Signature-256", "sha256=" + signed("other", body), 403},
		"another body":    {"X-Hub-Signature-256", "sha256=" + signed("s3cret", "{}"), 403},
		"GitHub's SHA-1":  {"X-Hub-Signature", "sha1=7d38cdd689735b008b3c702edd92eea23791c5f6", 403},
		"another token":   {"X-Gitlab-Token", "s3cre", 403},
		"empty signature": {"X-Hub-Signature-256", "sha256=", 403},
	} {
		t.Run(name, func(t *testing.T) {
			looked := 0
			hook := &forge.Hook{SecretFile: secret, Look: func(context.Context) error {
				looked++
				return nil
			}}
			r := httptest.NewRequest(http.MethodPost, "/hooks/forge", strings.NewReader(body))
			r.Header.Set(tc.header, tc.value)
			w := httptest.NewRecorder()
			hook.ServeHTTP(w, r)
			if w.Code != tc.want || (looked == 1) != (tc.want == 202) {
				t.Errorf("answer %d after %d looks, want %d", w.Code, looked, tc.want)
			}
		})
	}
}

// stuck is a request body that hangs. It signals on reading when the server starts to read it.
type stuck struct {
	io.Reader
	reading chan struct{}
}

func (s stuck) Read(p []byte) (int, error) {
	s.reading <- struct{}{}
	return s.Reader.Read(p)
}

func TestWebhooksAreBounded(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("s3cret"), 0o600); err != nil {
		t.Fatal(err)
	}
	hook := &forge.Hook{SecretFile: secret, Look: func(context.Context) error { return nil }}
	send := func(body io.Reader) int {
		r := httptest.NewRequest(http.MethodPost, "/hooks/forge", body)
		r.Header.Set("X-Hub-Signature-256", "sha256="+signed("s3cret", ""))
		w := httptest.NewRecorder()
		hook.ServeHTTP(w, r)
		return w.Code
	}
	endless, end := io.Pipe()
	reading, done := make(chan struct{}), make(chan int)
	const most = 4
	for range most {
		go func() { done <- send(stuck{endless, reading}) }()
		<-reading
	}
	if got := send(strings.NewReader("")); got != http.StatusTooManyRequests {
		t.Errorf("one more at the same time gets %d", got)
	}
	end.Close()
	for range most {
		<-done
	}
	if got := send(strings.NewReader("")); got != http.StatusAccepted {
		t.Errorf("the next one gets %d", got)
	}
	if got := send(strings.NewReader(strings.Repeat("x", 26<<20))); got != http.StatusForbidden {
		t.Errorf("a huge one gets %d", got)
	}
}
