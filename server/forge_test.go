package server

import (
	"context"
	"crypto/tls"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/forgetest"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

func TestForgeGetsCommitStatus(t *testing.T) {
	t.Parallel()
	gitea := forgetest.NewSite(t, forge.Gitea)
	s := newFixture(t, map[string]string{"web.yaml": web, "mainstay.yaml": "apiVersion: mainstay.dev/v1alpha1\n" +
		"kind: Cluster\nmetadata: {name: prod}\nspec: {forge: {kind: gitea, url: " + gitea.URL() + "/ops/deploy}}\n"})
	s.configure = func(c *Config) { c.ForgeToken, c.ForgeURL = gitea.Access.TokenFile, gitea.URL() }
	running, _ := s.startUp(t)
	until(t, running, "3 Pods run", servertest.Converged(3))
	ended := func() (ends []forgetest.Check) {
		for _, c := range gitea.Checks() {
			if c.State != "pending" {
				ends = append(ends, c)
			}
		}
		return ends
	}
	eventually(t, "the forge was not told", func() bool { return len(ended()) > 0 })
	end := ended()[0]
	if end.Commit != s.head(t) || end.Name != "mainstay/prod" || end.State != "success" {
		t.Errorf("the forge was told %+v", end)
	}
}

func TestForgeWebhookRequiresValidSecret(t *testing.T) {
	t.Parallel()
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("s3cret"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := newFixture(t, map[string]string{"web.yaml": web})
	s.configure = func(c *Config) { c.ForgeHookSecret = secret }
	running, _ := s.startUp(t)
	until(t, running, "3 Pods run", servertest.Converged(3))
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	post := func(token string) int {
		ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
		defer cancel()
		url := "https://" + running.localAddress + "/hooks/forge"
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader("{}"))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("X-Gitlab-Token", token)
		resp, err := client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		return resp.StatusCode
	}
	if got := post("guess"); got != http.StatusForbidden {
		t.Errorf("a wrong secret gets %d", got)
	}
	if got := post("s3cret"); got != http.StatusAccepted {
		t.Errorf("the right one gets %d", got)
	}
}
