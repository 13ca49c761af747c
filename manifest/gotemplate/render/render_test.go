package render

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/child"
	"github.com/mainstay-cluster/mainstay/manifest/gotemplate"
)

func TestMain(m *testing.M) {
	child.Serve(map[string]child.Job{gotemplate.Job: Serve})
	os.Exit(m.Run())
}

func request(text string) []gotemplate.Request {
	return []gotemplate.Request{{
		Templates: []gotemplate.Template{{Name: "url", Text: text}},
		Values: map[string][]byte{
			"password": []byte("hunter2"),
			"binary":   {0xff, 0},
			"json":     []byte(`{"b": 2, "a": 1, "c": 3}`),
			"pem":      []byte("-----BEGIN A-----\nAA==\n-----END A-----\n-----BEGIN B-----\nAQ==\n-----END B-----\n"),
		},
		Groups: map[string]map[string][]byte{"auth": {"user": []byte("me")}},
	}}
}

func TestTemplatesRender(t *testing.T) {
	for text, want := range map[string]string{
		`{{ print .auth.user ":" .password | b64enc }}`: "bWU6aHVudGVyMg==",
		`{{ .json | fromJson | keys | join "," }}`:      "a,b,c",
		`{{ .json | fromYaml | values | toYaml }}`:      "- 1\n- 2\n- 3",
		`{{ .pem | filterPEM "b" }}`:                    "-----BEGIN B-----\nAQ==\n-----END B-----\n",
	} {
		if got := respond(request(text)); got.Error != nil || string(got.Outputs[0]) != want {
			t.Errorf("%s gives %q and %v, want %q", text, got.Outputs, got.Error, want)
		}
	}
}

func TestP11TemplateErrorsOmitValues(t *testing.T) {
	for text, want := range map[string]string{
		"\n{{ .missing }}":                    "line 2: there is no key missing",
		`{{ fail .password }}`:                "line 1: the function fail failed",
		`{{ semver .password }}`:              "line 1: the function semver failed",
		`{{ range .password }}{{ end }}`:      "line 1: an action failed",
		`{{ repeat 3000000 "x" }}`:            "the output is larger",
		`{{ env "HOME" }}`:                    "calls the function env, which is not supported",
		`{{ getHostByName "name.invalid" }}`:  "calls the function getHostByName",
		`{{ randAlpha 8 }}`:                   "calls the function randAlpha",
		`{{ "hunter2 }}`:                      "check the syntax in its line 1",
		strings.Repeat("{{if 1}}", 16<<10+1):  "the limit for a template",
		`{{ fail (print ">: " .password ) }}`: "line 1: an action failed",
	} {
		got := respond(request(text)).Error
		if got == nil || !strings.Contains(got.Message, want) || strings.Contains(got.Message, "hunter2") {
			t.Errorf("%.40s: error is %v, want %q", text, got, want)
		}
	}
}

func TestChildRendersBinaryValues(t *testing.T) {
	got, err := gotemplate.InChild(child.Self)(t.Context(), request("{{ .binary }}"))
	if err != nil || string(got[0]) != "\xff\x00" {
		t.Errorf("got %q and %v", got, err)
	}
}

func TestChildLimitsMemory(t *testing.T) {
	_, err := gotemplate.InChild(child.Self)(t.Context(), request(`{{ repeat 8000000000 "x" | len }}`))
	if !errors.Is(err, child.ErrLimitExceeded) {
		t.Errorf("error is %v, want %v", err, child.ErrLimitExceeded)
	}
}
