//go:build integration

package e2e

import "testing"

func TestP18SlowHealthcheckKeepsTheLastContainerServing(t *testing.T) {
	t.Parallel()
	const url = "http://app.test/"
	c := newCluster(t, map[string]string{"mainstay.yaml": aCluster, "app/compose.yaml": `services:
  web:
    image: busybox:1
    container_name: web
    init: true
    command: sh -c 'echo -n slow >/index.html; exec httpd -f -p 8080'
    healthcheck: {test: 'test ! -e /busy || sleep 5', interval: 1s, timeout: 1s, retries: 2}
    x-mainstay: {host: app.test, port: 8080}
`})
	c.host.BusyboxImage(t, "busybox:1")
	client := c.siteClient(t, "")
	c.up(t)
	c.converge(t, c.head(t))
	c.awaitPage(t, client, url, "200 slow")

	c.mustDocker(t, "exec", "web", "touch", "/busy")
	eventually(t, "health reports the service", func() error {
		response, err := client.Get(url)
		check(t, err)
		response.Body.Close()
		if response.StatusCode != 200 {
			t.Fatalf("a visitor got %s", response.Status)
		}
		out, _ := c.try("health") // it exits with 1
		return findLine(out, "Down")
	})
	c.awaitPage(t, client, url, "200 slow")
}
