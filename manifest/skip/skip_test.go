package skip

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

func TestOriginsAreRecognized(t *testing.T) {
	cluster := object.ClusterSpec{
		DeployAnyway: []string{"metallb"},
		Skip:         []object.SkipRule{{URL: "https://example.com/old*"}},
	}
	for origin, want := range map[source.Artifact]string{
		{URL: "https://example.com", Chart: "traefik"}:              "traefik",
		{URL: "oci://example.com/charts/cloudnative-pg"}:            "cloudnative-pg",
		{URL: "example.com/fluxcd/flux2/manifests/install?ref=v2"}:  "flux",
		{URL: "https://example.com/old/base"}:                       "spec.skip[0]",
		{URL: "https://example.com/fluxcd/flux2-multi-tenancy"}:     "",
		{URL: "https://example.com", Chart: "traefik-forward-auth"}: "",
		{URL: "https://example.com", Chart: "kyverno-policies"}:     "",
		{URL: "https://example.com", Chart: "metallb"}:              "",
		{Path: "apps/traefik"}:                                      "",
	} {
		got := ""
		if note := Origin(origin, source.Place{}, cluster); note != nil {
			got = note.Subject
		}
		if got != want {
			t.Errorf("%+v: got %q, want %q", origin, got, want)
		}
	}
}

func TestGuardSettingsOfIngressControllersAreFound(t *testing.T) {
	for json, want := range map[string]string{
		`{"config":{"global-auth-url":"https://example.com"}}`: "global-auth-url",
		`{"args":["--entrypoints.web.http.middlewares=a"]}`:    "middlewares",
		`{"middlewares":[],"whitelist-source-range":""}`:       "",
	} {
		if got := ByName("traefik").GuardSetting([]byte(json)); got != want {
			t.Errorf("%s: got %q, want %q", json, got, want)
		}
	}
}
