package forge

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// FuzzWebhookHeader checks that a request is accepted only if it has the secret, or the signature of its body.
func FuzzWebhookHeader(f *testing.F) {
	const secret = "sesame"
	sign := func(body string) string {
		mac := hmac.New(sha256.New, []byte(secret))
		mac.Write([]byte(body))
		return hex.EncodeToString(mac.Sum(nil))
	}
	f.Add("X-Hub-Signature-256", "sha256="+sign("{}"), "{}")
	f.Add("X-Gitlab-Token", secret, "")
	f.Add("Authorization", "Basic OnNlc2FtZQ==", "")
	f.Fuzz(func(t *testing.T, header, value, body string) {
		r := &http.Request{Header: http.Header{}, Body: io.NopCloser(strings.NewReader(body))}
		r.Header.Set(header, value)
		_, password, _ := r.BasicAuth()
		knowsSecret := value == secret || password == secret || strings.HasSuffix(strings.ToLower(value), sign(body))
		if hasValidSecret(r, secret) && !knowsSecret {
			t.Error("the request is accepted")
		}
	})
}

// FuzzAddress checks that a submodule on another host never gets the web address of the cluster's forge.
func FuzzAddress(f *testing.F) {
	f.Add("ssh://git@git.example.com:2222/ops/app.git")
	f.Add("ssh.dev.azure.com:v3/org/project/app")
	f.Add("https://git.example.com/ops/app.git")
	const own = "https://git.example.com/ops/deploy.git"
	declared := object.ForgeSpec{Kind: Gitea, URL: "https://web.example.com/ops/deploy"}
	f.Fuzz(func(t *testing.T, repo string) {
		direct, followed := ResolveAddress(repo, "", ""), addressIn(own, declared, repo)
		if followed.URL != direct.URL && originOf(direct.URL) != originOf(own) {
			t.Errorf("%q becomes %q", direct.URL, followed.URL)
		}
		if _, parts, err := followed.split(); err == nil && len(parts) < 2 {
			t.Errorf("the repository's path is %q", parts)
		}
	})
}
