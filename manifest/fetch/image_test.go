package fetch

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

func TestStepKeepsTheFormOfATag(t *testing.T) {
	tags := strings.Fields(`latest 1 1.9 1.10 1.9.2 1.9.10 1.10.1 1.11.0-rc1 2.0.0 1.9.3-alpine 1.10.0-alpine
		1.12.0-alpine3.20 v1.9.4 v1.13.0 1.9.11.1 20300101`)
	for tag, want := range map[string][2]string{
		"1.9.2":        {"1.9.10", "1.10.1"},
		"1.9.2-alpine": {"1.9.3-alpine", "1.10.0-alpine"},
		"v1.9.0":       {"v1.9.4", "v1.13.0"},
		"1.9":          {"1.9", "1.10"},
		"1.20.0":       {"1.20.0", "1.20.0"},
		"1":            {"1", "1"},
		"latest":       {"latest", "latest"},
	} {
		got := [2]string{tag, tag}
		for i, step := range []Step{Patch, Minor} {
			if pattern := step.pattern(tag); pattern != "" {
				got[i] = highestTag(tags, pattern, tag)
			}
		}
		if got != want || SameTag.pattern(tag) != "" {
			t.Errorf("%s: the patch and the minor step yield %v, want %v", tag, got, want)
		}
	}
}

func TestDigestIsComputedIfTheRegistrySendsNone(t *testing.T) {
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	const manifest = `{"schemaVersion": 2}`
	url := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/vnd.oci.image.manifest.v1+json")
		io.WriteString(w, manifest)
	})
	user := &User{Dir: t.TempDir()}
	_, digest, err := user.NewestImage(t.Context(), strings.TrimPrefix(url, "http://")+"/app", "1.2.3", SameTag)
	if want := remote.DigestOf([]byte(manifest)); err != nil || digest != want {
		t.Errorf("digest = %q, %v; want %s", digest, err, want)
	}
}
