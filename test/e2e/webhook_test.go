//go:build integration

package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func TestWebhookArrivesThroughTheRouter(t *testing.T) {
	t.Parallel()
	secret, certificate := newUISecret(t)
	c := newCluster(t, map[string]string{"tls.yaml": strings.Replace(secret, "-ui-", "-webhook-", 1)})
	gitea, forgeURL := c.startForge(t)
	settings := fmt.Sprintf("spec: {forge: {kind: gitea, url: %q}}\n", forgeURL+"/ops/deploy")
	first := c.commit(t, "the Git host", map[string]string{"mainstay.yaml": aCluster + settings})
	token := gitea.Access.TokenFile
	c.args = []string{
		"--repo", c.serveRepository(t), "--poll", "1h", "--forge-token", token, "--forge-url", forgeURL,
		"--forge-webhook-secret", token, "--forge-webhook-url", "https://" + uiHost,
	}
	c.up(t)
	c.converge(t, first)
	t.Log(c.mainstay(t, "webhook", "add", "--data-dir", c.data))
	hook := gitea.Webhooks()[0]

	gitHost, roots := clientOf(c.host.IP.String()+":443", false), x509.NewCertPool()
	roots.AppendCertsFromPEM(certificate)
	gitHost.Transport.(*http.Transport).TLSClientConfig = &tls.Config{RootCAs: roots}
	call := func(url, secret string, want int) {
		t.Helper()
		eventually(t, fmt.Sprint(url, " responds with ", want), func() error {
			request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, http.NoBody)
			check(t, err)
			request.Header.Set("X-Gitlab-Token", secret)
			response, err := gitHost.Do(request)
			if err != nil {
				return err
			}
			response.Body.Close()
			return findLine(response.Status, fmt.Sprint(want))
		})
	}
	call(hook.URL, "wrong", http.StatusForbidden)
	call("https://"+uiHost+"/mainstay/v1/poll", hook.Secret, http.StatusNotFound)
	c.commit(t, "by webhook", map[string]string{"web.yaml": deployment("web", "hello:1.0", 1)})
	call(hook.URL, hook.Secret, http.StatusAccepted)
	c.awaitOutput(t, []string{c.bin, "get", "deployments"}, "web")
	c.converge(t, c.commit(t, "by wait", map[string]string{"web.yaml": deployment("web", "hello:2.0", 1)}))
}
