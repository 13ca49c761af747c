package notify_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/notify"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// sendWebhook sends a notification to the webhook that line configures, and returns the request that arrives. URL in
// the line stands for the receiver's address.
func sendWebhook(t *testing.T, line string, notification notify.Notification) (header http.Header, body []byte) {
	t.Helper()
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		header = r.Header
		body, _ = io.ReadAll(r.Body)
	}))
	defer receiver.Close()
	hooks, err := notify.ReadWebhooks(writeWebhooksFile(t, "# ours\n\n"+strings.Replace(line, "URL", receiver.URL, 1)))
	if err != nil || len(hooks) != 1 {
		t.Fatalf("webhooks %v, error %v", hooks, err)
	}
	if err := hooks[0].Listener().Notify(t.Context(), notification); err != nil {
		t.Fatal(err)
	}
	return header, body
}

func writeWebhooksFile(t *testing.T, content string) string {
	path := filepath.Join(t.TempDir(), "webhooks")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func failedNotification() notify.Notification {
	rev := revision(1, object.RevisionFailed, "")
	rev.Spec.Subject = "Raise <!channel> & *more*"
	rev.Spec.Author = "Ada <ada@example.com>"
	return notify.Notification{Cluster: "prod", Revision: rev, State: forge.Failure, Text: "Pod web-1: crashes"}
}

func TestWebhookGetsSignedJSON(t *testing.T) {
	header, body := sendWebhook(t, "json URL s3cret", failedNotification())
	mac := hmac.New(sha256.New, []byte("s3cret"))
	mac.Write(body)
	if got, want := header.Get("X-Hub-Signature-256"), fmt.Sprintf("sha256=%x", mac.Sum(nil)); got != want {
		t.Errorf("signature %q, want %q", got, want)
	}
	var report notify.Payload
	if err := json.Unmarshal(body, &report); err != nil {
		t.Fatal(err)
	}
	if report.Phase != object.RevisionFailed || report.Message != "Pod web-1: crashes" || report.ID == "" {
		t.Errorf("report %+v", report)
	}
}

func TestSlackTextIsEscaped(t *testing.T) {
	_, body := sendWebhook(t, "slack URL", failedNotification())
	var message struct {
		Text   string
		Mrkdwn *bool
	}
	if err := json.Unmarshal(body, &message); err != nil {
		t.Fatal(err)
	}
	const want = "✗ prod: 000000000001 “Raise &lt;!channel&gt; &amp; *more*” by Ada: Pod web-1: crashes"
	if message.Text != want || message.Mrkdwn == nil || *message.Mrkdwn {
		t.Errorf("message %s, want %s without formatting", body, want)
	}
}

func TestOnlySlackGetsAlertsByDefault(t *testing.T) {
	for line, want := range map[string]string{
		"slack http://a":                "true ",
		"slack http://a alerts=false":   "false ",
		"json http://a key":             "false key",
		"json http://a key alerts=true": "true key",
		"json http://a alerts=true":     "true ",
	} {
		hooks, err := notify.ReadWebhooks(writeWebhooksFile(t, line))
		if err != nil || fmt.Sprintf("%t %s", hooks[0].Alerts, hooks[0].SigningKey.Reveal()) != want {
			t.Errorf("%s: got %+v, %v; want %q", line, hooks, err, want)
		}
	}
}

func TestWebhookFileErrorsOmitURL(t *testing.T) {
	for _, line := range []string{
		"https://hooks.example.com/s3cret", "xml https://hooks.example.com/s3cret", "json", "json s3cret",
		"slack https://hooks.example.com/s3cret more", "json ftp://hooks.example.com/s3cret",
		"json https://%s3cret/", "json https://hooks.example.com/s3cret a b",
	} {
		_, err := notify.ReadWebhooks(writeWebhooksFile(t, "\n"+line))
		if err == nil || !strings.Contains(err.Error(), ":2: expected") || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%s: error %v", line, err)
		}
	}
}

func TestWebhookFollowsRedirectsOnlyWithinItsHost(t *testing.T) {
	elsewhere := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer elsewhere.Close()
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if to := r.URL.Query().Get("to"); to != "" {
			http.Redirect(w, r, to, http.StatusTemporaryRedirect)
		}
	}))
	defer receiver.Close()
	for to, isDelivered := range map[string]bool{"/moved": true, elsewhere.URL: false} {
		hooks, err := notify.ReadWebhooks(writeWebhooksFile(t, "json "+receiver.URL+"?to="+to))
		if err != nil {
			t.Fatal(err)
		}
		if err := hooks[0].Listener().Notify(t.Context(), failedNotification()); (err == nil) != isDelivered {
			t.Errorf("a redirect to %s: %v", to, err)
		}
	}
}
