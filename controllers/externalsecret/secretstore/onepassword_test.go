package secretstore

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/redact"
)

const sampleID = "abcdefghijklmnopqrstuvwxyz"

// connectResponses holds the responses of a Connect server, by path below /v1/ and filter.
var connectResponses = map[string]string{
	`vaults title eq "Shop"`:           `[{"id": "s"}]`,
	`vaults title eq "All"`:            `[{"id": "a"}]`,
	`vaults/s/items`:                   `[{"id": "db", "tags": ["live"]}, {"id": "doc"}]`,
	`vaults/a/items`:                   `[{"id": "db", "tags": ["live"]}, {"id": "mail"}]`,
	`vaults/s/items title eq "db"`:     `[{"id": "db"}]`,
	`vaults/a/items title eq "db"`:     `[{"id": "db"}]`,
	`vaults/a/items title eq "mail"`:   `[{"id": "mail"}]`,
	`vaults/s/items title eq "doc"`:    `[{"id": "doc"}]`,
	`vaults/s/items title eq "twins"`:  `[{"id": "db"}, {"id": "doc"}]`,
	`vaults/s/items title eq "labels"`: `[{"id": "labels"}]`,
	`vaults/s/items title eq "broken"`: `hunter2`,
	`vaults/s/items/db`: `{"fields": [{"label": "password", "value": "hunter2"}, {"label": "a.b", "value": "dot"}],
		"files": [{"id": "f", "name": "ca", "content_path": "@example.com/"}]}`,
	`vaults/s/items/doc`: `{"category": "DOCUMENT", "fields": [{"label": "notes", "value": "n"}],
		"files": [{"id": "1", "name": "z"}, {"id": "2", "name": "y"}]}`,
	`vaults/s/items/labels`:              `{"fields": [{"label": "hunter2"}, {"label": "hunter2"}]}`,
	`vaults/a/items/db`:                  `{"fields": [{"label": "password", "value": "second"}]}`,
	`vaults/a/items/mail`:                `{"fields": [{"label": "password", "value": "m"}, {"label": "port"}]}`,
	`vaults/a/items/` + sampleID:         `{"fields": [{"label": "password", "value": "by ID"}]}`,
	`vaults/s/items/db/files/f/content`:  "pem",
	`vaults/s/items/doc/files/1/content`: "first",
	`vaults/s/items/doc/files/2/content`: "last",
}

func newOnePassword(t *testing.T) *OnePassword {
	url := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		filter := r.FormValue("filter")
		body, ok := connectResponses[strings.TrimSpace(strings.TrimPrefix(r.URL.Path, "/v1/")+" "+filter)]
		switch {
		case r.Header.Get("Authorization") != "Bearer token":
			http.Error(w, "hunter2", http.StatusUnauthorized)
		case ok:
			fmt.Fprint(w, body)
		case filter != "":
			fmt.Fprint(w, "[]")
		default:
			http.Error(w, "hunter2", http.StatusNotFound)
		}
	}))
	spec := &esapi.OnePasswordProvider{ConnectHost: url, Vaults: map[string]int{"Shop": 1, "All": 2}}
	return &OnePassword{Client: newClient(t, nil), Spec: spec, Token: redact.NewSecret("token")}
}

func refOf(text string) esapi.RemoteRef {
	key, property, _ := strings.Cut(text, " ")
	return esapi.RemoteRef{Key: key, Property: property}
}

func TestOnePasswordReadsValues(t *testing.T) {
	o := newOnePassword(t)
	for ref, want := range map[string]string{
		"db":              "hunter2",
		"db a.b":          "dot",
		"db file/ca":      "pem",
		"mail":            "m",
		"mail port":       "",
		"doc":             "first",
		"doc y":           "last",
		"doc field/notes": "n",
		sampleID:          "by ID",
	} {
		if got, err := o.Value(t.Context(), refOf(ref)); err != nil || string(got) != want {
			t.Errorf("%s: got %q and %v, want %q", ref, got, err, want)
		}
	}
}

func TestOnePasswordExtractsFieldsOrFiles(t *testing.T) {
	o := newOnePassword(t)
	for ref, want := range map[string]string{
		"db":       "map[a.b:dot password:hunter2]",
		"db a.b":   "map[a.b:dot]",
		"db file/": "map[ca:pem]",
		"doc":      "map[y:last z:first]",
	} {
		if got, err := o.Values(t.Context(), refOf(ref)); err != nil || fmt.Sprintf("%s", got) != want {
			t.Errorf("%s: got %s and %v, want %s", ref, got, err, want)
		}
	}
}

func TestOnePasswordFindsFieldsAndFiles(t *testing.T) {
	o := newOnePassword(t)
	for want, query := range map[string]esapi.RemoteFind{
		"map[password:hunter2 port:]":          {Name: esapi.RemoteName{Regexp: "^p"}},
		"map[password:m port:]":                {Path: "mail"},
		"map[a.b:dot ca:pem password:hunter2]": {Tags: map[string]string{"live": ""}},
	} {
		if got, err := o.Find(t.Context(), &query); err != nil || fmt.Sprintf("%s", got) != want {
			t.Errorf("got %s and %v, want %s", got, err, want)
		}
	}
	if got, err := o.Find(t.Context(), &esapi.RemoteFind{Path: "none"}); err == nil {
		t.Errorf("got %s without a match", got)
	}
}

func TestP3P11OnePasswordFailsWithoutValuesOrAbsence(t *testing.T) {
	for want, tc := range map[string]struct {
		ref    string
		change func(*OnePassword)
	}{
		"such an item":     {ref: "none"},
		"no such field":    {ref: "db none"},
		"no such file":     {ref: "doc none"},
		"2 items":          {ref: "twins"},
		"the same label":   {ref: "labels"},
		"expected JSON":    {ref: "broken"},
		"vault 1 of 3":     {"db", func(o *OnePassword) { o.Spec.Vaults["hunter2"] = 0 }},
		"accept the token": {"db", func(o *OnePassword) { o.Token = redact.NewSecret("hunter2") }},
	} {
		o := newOnePassword(t)
		if tc.change != nil {
			tc.change(o)
		}
		_, err := o.Values(t.Context(), refOf(tc.ref))
		text := fmt.Sprint(err)
		if !strings.Contains(text, want) || strings.Contains(text, "hunter2") || errors.Is(err, ErrNotFound) {
			t.Errorf("error is %v, want one with %q", err, want)
		}
	}
}
