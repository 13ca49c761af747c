package secretstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/manifest/gotemplate"
)

// substitute renders only actions of the form {{.group.key}}.
func substitute(_ context.Context, requests []gotemplate.Request) (outputs [][]byte, err error) {
	for _, request := range requests {
		for _, template := range request.Templates {
			for group, values := range request.Groups {
				for key, value := range values {
					template.Text = strings.ReplaceAll(template.Text, "{{."+group+"."+key+"}}", string(value))
				}
			}
			outputs = append(outputs, []byte(template.Text))
		}
	}
	return outputs, nil
}

func newWebhook(t *testing.T, spec esapi.WebhookProvider, refs ...esapi.RemoteRef) *Webhook {
	t.Helper()
	spec.Timeout = &metav1.Duration{Duration: time.Minute}
	secrets := map[string]map[string][]byte{"auth": {"token": []byte("hunter2")}}
	w := &Webhook{Client: newClient(t, nil), Spec: &spec, Secrets: secrets}
	if err := w.Prepare(t.Context(), substitute, refs); err != nil {
		t.Fatal(err)
	}
	return w
}

func TestWebhookSendsTheRenderedRequest(t *testing.T) {
	url := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, `{"echo": {"p": "%s %s %s %s"}}`, r.Method, r.FormValue("k"), r.Header.Get("X-Key"), body)
	}))
	refs := []esapi.RemoteRef{{Key: "first", Property: "p"}, {Key: "a&k=b", Property: "p"}}
	w := newWebhook(t, esapi.WebhookProvider{
		URL:     url + "?k={{.remoteRef.key}}",
		Method:  http.MethodPost,
		Headers: map[string]string{"X-Key": "{{.auth.token}}"},
		Body:    "{{.remoteRef.key}}",
		Result:  esapi.WebhookResult{JSONPath: "$.echo.{{.remoteRef.property}}"},
	}, refs...)
	for _, ref := range refs {
		want := "POST " + ref.Key + " hunter2 " + ref.Key
		if got, err := w.Value(t.Context(), ref); err != nil || string(got) != want {
			t.Errorf("got %q and %v, want %q", got, err, want)
		}
	}
}

func TestWebhookSelectsTheValue(t *testing.T) {
	const body = `{"n": 1.5, "a.b": null, "list": [{"name": "x", "value": "1"}, {"name": "y z", "value": "2"}]}`
	url := serve(t, respondWith(200, body))
	for path, want := range map[string]string{
		"":                                 body,
		"$.n":                              "1.5",
		"$['a.b']":                         "",
		"$.list":                           `{"name":"x","value":"1"}`,
		"$.list[1].value":                  "2",
		"$.list[*].name":                   "x",
		`$.list[?(@.name == 'y z')].value`: "2",
		`$.list[?@.name=="y z"].value`:     "2",
		"$.none":                           errNoMatch.Error(),
		"$..value":                         errPathSyntax.Error(),
	} {
		ref := esapi.RemoteRef{Key: "k"}
		spec := esapi.WebhookProvider{URL: url, Result: esapi.WebhookResult{JSONPath: path}}
		got, err := newWebhook(t, spec, ref).Value(t.Context(), ref)
		if err != nil {
			got = []byte(err.Error())
		}
		if string(got) != want {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}

func TestWebhookExtractsProperties(t *testing.T) {
	ref := esapi.RemoteRef{Key: "k"}
	w := newWebhook(t, esapi.WebhookProvider{URL: serve(t, respondWith(200, `{"user": "me", "port": 5}`))}, ref)
	if got, err := w.Values(t.Context(), ref); err != nil || fmt.Sprintf("%s", got) != "map[port:5 user:me]" {
		t.Errorf("got %s and %v", got, err)
	}
}

func TestP11WebhookErrorsOmitURLAndResponse(t *testing.T) {
	hangUp := func(w http.ResponseWriter, _ *http.Request) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		fmt.Fprint(conn, "hunter2\r\n\r\n")
		conn.Close()
	}
	for name, url := range map[string]string{
		"not found":    serve(t, respondWith(404, "hunter2")),
		"server error": serve(t, respondWith(500, "hunter2")),
		"not JSON":     serve(t, respondWith(200, "hunter2")),
		"not HTTP":     serve(t, http.HandlerFunc(hangUp)),
		"invalid URL":  "http://%zz",
	} {
		ref := esapi.RemoteRef{Key: "k"}
		w := newWebhook(t, esapi.WebhookProvider{URL: url + "/{{.auth.token}}"}, ref)
		_, err := w.Values(t.Context(), ref)
		isGone := name == "not found"
		if err == nil || strings.Contains(err.Error(), "hunter2") || errors.Is(err, ErrNotFound) != isGone {
			t.Errorf("%s: error is %v", name, err)
		}
	}
}
