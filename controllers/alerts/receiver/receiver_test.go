package receiver

import (
	"bufio"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
)

var noon = time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)

// firing returns an alert whose text looks like markup to every service.
func firing(id string) object.Alert {
	return object.Alert{
		ID:        id,
		Subject:   "Deployment a/web",
		Namespace: "a",
		Reason:    "Crashing",
		Severity:  object.SeverityCritical,
		Cause:     "web → <!here> @everyone [a](b) *c*\r\nBcc: x",
		Command:   "mainstay logs web-1",
		Page:      "#/finding/1",
		LogPage:   "#/logs?a=1&b=2",
		StartsAt:  metav1.NewTime(noon.Add(-10 * time.Minute)),
	}
}

func ended(a object.Alert) object.Alert {
	a.EndsAt = new(metav1.NewTime(noon.Add(-time.Minute)))
	return a
}

func messageOf(changes ...object.Alert) Message {
	return Message{Cluster: "prod", UIURL: "https://ui/", Changes: changes, Now: noon}
}

// exchange sends a message in virtual time, to a server in memory.
func exchange(t *testing.T, target Target, m Message, serve func(net.Conn)) (err error) {
	synctest.Test(t, func(t *testing.T) {
		target.Dial = func(context.Context, string, string) (net.Conn, error) {
			client, server := net.Pipe()
			go func() {
				defer server.Close()
				serve(server)
			}()
			return client, nil
		}
		err = target.Send(t.Context(), m)
	})
	return err
}

// post returns the request that arrives for a message.
func post(t *testing.T, target Target, m Message) (req *http.Request, body string) {
	t.Helper()
	err := exchange(t, target, m, func(conn net.Conn) {
		req, _ = http.ReadRequest(bufio.NewReader(conn))
		content, _ := io.ReadAll(req.Body)
		body = string(content)
		io.WriteString(conn, "HTTP/1.1 204 No Content\r\n\r\n")
	})
	if err != nil {
		t.Fatal(err)
	}
	return req, body
}

func decode(t *testing.T, text string) (value any) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &value); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return value
}

func TestEachServiceGetsItsFormatAndOnlyText(t *testing.T) {
	const headline = `✗ prod: Down: web → <!here> @everyone [a](b) *c* Bcc: x`
	for _, tc := range []struct{ kind, path, wantPath, want string }{
		{"slack", "/hook", "/hook", `{"mrkdwn": false, "unfurl_links": false, "unfurl_media": false, "text":
			"✗ prod: Down: web → &lt;!here&gt; @everyone [a](b) *c* Bcc: x\nRun: mainstay logs web-1\n` +
			`Log: https://ui/#/logs?a=1&amp;b=2\nDetails: https://ui/#/finding/1"}`},
		{"discord", "/hook?thread_id=1", "/hook?thread_id=1&wait=true", `{"allowed_mentions": {"parse": []}, "flags": 4,
			"content": "✗ prod\\: Down\\: web → \\<!here> \\@everyone \\[a](b) \\*c\\* Bcc\\: x\n` +
			`Run\\: mainstay logs web-1\nLog: <https://ui/#/logs?a=1&b=2>\nDetails: <https://ui/#/finding/1>"}`},
		{"ntfy", "/base/ops?auth=1", "/base/?auth=1", `{"topic": "ops", "priority": 4, "title": "` + headline + `",
			"click": "https://ui/#/logs?a=1&b=2", "message": "` + headline + `\nRun: mainstay logs web-1\n` +
			`Log: https://ui/#/logs?a=1&b=2\nDetails: https://ui/#/finding/1"}`},
		{"teams", "/run?sig=a%2Fb", "/run?sig=a%2Fb", `{"type": "message", "attachments": [{
			"contentType": "application/vnd.microsoft.card.adaptive", "content": {
			"$schema": "http://adaptivecards.io/schemas/adaptive-card.json", "type": "AdaptiveCard", "version": "1.2",
			"msteams": {"width": "Full"}, "body": [
			{"type": "RichTextBlock", "inlines": [
				{"type": "TextRun", "color": "Attention", "text": "` + headline + `"}]},
			{"type": "RichTextBlock", "inlines": [
				{"type": "TextRun", "fontType": "Monospace", "text": "mainstay logs web-1"}]},
			{"type": "ActionSet", "actions": [
				{"type": "Action.OpenUrl", "title": "Log", "url": "https://ui/#/logs?a=1&b=2"},
				{"type": "Action.OpenUrl", "title": "Details", "url": "https://ui/#/finding/1"}]}]}}]}`},
	} {
		target := Target{Type: tc.kind, Address: redact.NewSecret("http://u:p@host" + tc.path + "\n")}
		req, body := post(t, target, messageOf(firing("1")))
		if diff := cmp.Diff(decode(t, tc.want), decode(t, body)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tc.kind, diff)
		}
		if user, password, _ := req.BasicAuth(); req.RequestURI != tc.wantPath || user+password != "up" {
			t.Errorf("%s: request to %s as %s:%s", tc.kind, req.RequestURI, user, password)
		}
	}
}

func TestLongMessagesFitTheLimits(t *testing.T) {
	var changes []object.Alert
	for i := range 300 {
		a := firing(fmt.Sprint(i))
		a.Cause, a.Command = strings.Repeat("<", 600), strings.Repeat("*", 600)
		changes = append(changes, a)
	}
	for kind, limit := range map[string]int{"slack": 4000, "discord": 2000, "ntfy": 4096, "teams": 20_000} {
		_, body := post(t, Target{Type: kind, Address: redact.NewSecret("http://host/a")}, messageOf(changes...))
		var texts struct{ Text, Content, Message string }
		json.Unmarshal([]byte(body), &texts)
		text := texts.Text + texts.Content + texts.Message
		if kind == "teams" {
			text = body
		}
		if len(text) > limit || !strings.Contains(text, "300 Down") || !strings.Contains(text, " more") {
			t.Errorf("%s: %d bytes, want at most %d, with the counts:\n%s", kind, len(text), limit, text)
		}
	}
}

func TestTextShowsTheLastChangeOfEachAlert(t *testing.T) {
	over, worse := firing("1"), firing("2")
	over.Cause = "db"
	worse.Cause, worse.Escalated = "web", true
	m := messageOf(over, ended(over), worse)
	m.UIURL, m.Dropped = "", 3
	const want = "prod: 2 alerts: 1 Down, 1 resolved\n\n✗ prod: Now Down: web\nRun: mainstay logs web-1\n\n" +
		"✓ prod: Resolved after 9m: db\n\n3 earlier alerts fired and resolved while this receiver was unreachable."
	if diff := cmp.Diff(want, m.text(style{1000, 10, unchanged, unchanged})); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestJSONIsSigned(t *testing.T) {
	target := Target{Type: "json", Address: redact.NewSecret("http://host"), SigningKey: redact.NewSecret("key")}
	req, body := post(t, target, messageOf(firing("1")))
	mac := hmac.New(sha256.New, []byte("key"))
	io.WriteString(mac, body)
	if got := req.Header.Get("X-Hub-Signature-256"); got != fmt.Sprintf("sha256=%x", mac.Sum(nil)) {
		t.Errorf("signature %q for %s", got, body)
	}
}

func TestAlertmanagerAlertsEndAtTheRightTime(t *testing.T) {
	worse := firing("worse")
	worse.Replaces = object.ReplacedWarning{Subject: "Node n1", Reason: "DiskPressure"}
	worse.Escalated = true
	m := messageOf(worse, ended(firing("over")), firing("missed"), ended(firing("missed")))
	m.Firing = []object.Alert{firing("old"), worse}
	req, body := post(t, Target{Type: "alertmanager", Address: redact.NewSecret("http://host/am/")}, m)
	var list []postableAlert
	json.Unmarshal([]byte(body), &list)
	var got []string
	for _, a := range list {
		got = append(got, fmt.Sprint(a.Labels["alert_id"], " ", a.Labels["severity"], " ", a.EndsAt.Sub(noon)))
	}
	if labels := list[0].Labels; labels["alertname"] != "MainstayDiskPressure" || labels["subject"] != "Node n1" {
		t.Errorf("the warning would go on, because it ends with the labels %v", labels)
	}
	want := []string{
		"worse warning -1s", "over critical -1m1s", "missed critical 2m0s",
		"old critical 15m0s", "worse critical 15m0s",
	}
	if diff := cmp.Diff(want, got); diff != "" || req.RequestURI != "/am/api/v2/alerts" {
		t.Errorf("%s (-want +got):\n%s", req.RequestURI, diff)
	}
}

func TestP11ErrorsRepeatNeitherAddressNorResponse(t *testing.T) {
	const address = "http://s3cret:s3cret@s3cret/s3cret"
	for _, tc := range []struct{ kind, address, response, want string }{
		{"slack", "s3cret", "", "not an https:// or http:// URL"},
		{"slack", "https://%s3cret", "", "not an https:// or http:// URL"},
		{"ntfy", "https://s3cret/", "", "no topic"},
		{"slack", address, "HTTP/1.1 403 s3cret\r\n\r\ns3cret", "403 Forbidden"},
		{"slack", address, "HTTP/1.1 307 OK\r\nLocation: /s3cret\r\n\r\n", "redirects to"},
		{"teams", address, "HTTP/1.1 200 OK\r\nContent-Length: 55\r\n\r\n" +
			"Microsoft Teams endpoint returned HTTP error 429 s3cret", "could not deliver"},
		{"heartbeat", address, "s3cret\r\n\r\n", "the connection failed"},
		{"json", address, "", "did not respond within 10s"},
		{"email", address, "", "not of the form"},
		{"email", "smtp://s3cret?from=s3cret&to=a@b", "", "valid sender and recipients"},
		{"email", "smtp://u:s3cret@host?from=a@b&to=a@b&tls=false", "", "without a password"},
		{"email", "smtp://s3cret?from=a@b&to=a@b", "554 s3cret\r\n", "rejected the connection with the code 554"},
		{"email", "smtp://s3cret?from=a@b&to=a@b", "", "did not respond within 10s"},
	} {
		target := Target{Type: tc.kind, Address: redact.NewSecret(tc.address)}
		err := exchange(t, target, messageOf(firing("1")), func(conn net.Conn) {
			if tc.kind != "email" {
				req, _ := http.ReadRequest(bufio.NewReader(conn))
				io.ReadAll(req.Body)
			}
			if tc.response != "" {
				io.WriteString(conn, tc.response)
			}
			io.ReadAll(conn)
		})
		if got := fmt.Sprint(err); !strings.Contains(got, tc.want) || strings.Contains(got, "s3cret") {
			t.Errorf("%s %s: got %q, want %q", tc.kind, tc.address, got, tc.want)
		}
	}
}
