//go:build integration

package e2e

import (
	"strings"
	"testing"
)

const labeledSite = `services:
  web:
    image: site:VERSION
    stop_signal: SIGKILL
    labels:
      traefik.enable: true
      traefik.http.routers.web.rule: Host("shop.example.com")
      traefik.http.routers.web.middlewares: staff@file
`

const traefikWithFiles = `services:
  traefik:
    image: traefik:v3
    command: [--providers.docker, --providers.file.directory=/conf]
    volumes: [./conf:/conf:ro]
`

// staffMiddleware admits ada with the password sesame.
const staffMiddleware = `http:
  middlewares:
    staff:
      basicAuth: {users: ["ada:{SHA}CEo1Ae3vaEXy8eQZjsOiuBz1xrw="]}
`

func TestTraefikLabelsLeadToThePortThatTheImageExposes(t *testing.T) {
	t.Parallel()
	c := newCluster(t, map[string]string{"mainstay.yaml": aCluster})
	c.host.BusyboxImage(t, "busybox:1")
	for version, settings := range map[string]string{
		"1": "ENV PORT=8080\nEXPOSE 53/udp 8080 9000",
		"2": "ENV PORT=3000\nEXPOSE 3000",
		"3": "ENV PORT=3000",
	} {
		c.buildImage(t, "site:"+version, map[string]string{
			"Dockerfile": "FROM busybox:1\nCOPY index.html /www/\n" + settings + "\nCMD httpd -f -p $PORT -h /www\n",
			"index.html": "version " + version,
		})
	}
	site := func(version string) map[string]string {
		return map[string]string{
			"shop/compose.yaml":  strings.Replace(labeledSite, "VERSION", version, 1),
			"proxy/compose.yaml": traefikWithFiles,
			"proxy/conf/a.yml":   staffMiddleware,
		}
	}
	c.up(t)
	client := c.siteClient(t, "")
	for _, version := range []string{"1", "2"} {
		c.converge(t, c.commit(t, "version "+version, site(version)))
		c.awaitPage(t, client, "http://shop.example.com", "401 ")
		c.awaitPage(t, client, "http://ada:sesame@shop.example.com", "200 version "+version)
	}

	commit := c.commit(t, "an image that exposes nothing", site("3"))
	out, err := c.try("wait", "--commit", commit, "--timeout", patience.String())
	if err == nil || !strings.Contains(oneLine(out), "there is none: add the label") {
		t.Errorf("want a failure that names the label, got %v:\n%s", err, out)
	}
}
